"""`virsh start` and `virsh destroy` in each kind of lab."""

from halab.desk import _cell_scripts
from halab.host import virsh_address
from halab.lab.lab import Lab


def test_a_cell_on_the_machine_itself_gets_the_socket_too(settings):
    lab = Lab(settings.model_copy(update={"engine": "vm", "host": "system"}))
    settings.folder.mkdir(parents=True)
    virsh_address.get_socket_path(settings).touch()
    assert (
        f"qemu+unix:///system?socket={settings.folder}/virsh.sock"
        in _cell_scripts.make_host_script(lab, "")
    )
