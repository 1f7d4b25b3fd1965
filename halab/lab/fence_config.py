"""The configuration of the fence daemon, which follows from the lab's settings."""

import sysconfig

from halab.core.settings import Settings
from halab.core.template import render

#: The daemon's files, in the lab host's own /run: they go with the lab host.
FOLDER = "/run/halab/fence"
KEY = f"{FOLDER}/fence_xvm.key"
SOCKET = f"{FOLDER}/libvirt-sock"
#: A libvirt domain that is not a node. Checks use it to test that the device refuses to start it.
STRANGER = "stranger"


def render_fence_virt_conf(settings: Settings) -> str:
    """Return the text of the fence daemon's fence_virt.conf(5)."""
    return render(
        "fence_virt.conf.j2",
        nodes=settings.identities,
        bridge=settings.bridge,
        key=KEY,
        uri=settings.capabilities.libvirt_uri_through(SOCKET),
        modules=f"/usr/lib/{sysconfig.get_config_var('MULTIARCH')}/fence-virt",
    )
