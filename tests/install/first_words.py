"""Start the first machine of an empty lab, and print its domain and what its kernel says.

halab exec --root -- python -m tests.install.first_words
"""

import libvirt

from halab.lab.lab import get_current_lab

#: The kernel's last line before the programs of its initramfs.
END = b"as init process"


def main():
    lab = get_current_lab()
    node = lab.node(1)
    lab.network.up()
    node.make_disk(configured=True)
    node.define()
    domain = lab.engine.hypervisor.domain(node.name)
    domain = domain.connect().defineXML(domain.XMLDesc().replace(" quiet", ""))
    # The console keeps nothing from before it was opened.
    domain.createWithFlags(libvirt.VIR_DOMAIN_START_PAUSED)
    stream = domain.connect().newStream()
    domain.openConsole(None, stream)
    print(domain.XMLDesc(), flush=True)
    domain.resume()
    said = b""
    while END not in said and (more := stream.recv(4096)):
        said += more
        print(more.decode(errors="replace"), end="", flush=True)
    node.power_off()


if __name__ == "__main__":
    main()
