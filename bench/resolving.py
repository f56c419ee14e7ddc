"""
The measure of the name server in containers.
"""

import statistics

from measures import FIGURES, NAMES, measure

FIGURES["dns_answers"] = ("answers/s", statistics.median)


@measure(hosts=1, rounds=5)
def dns(target):
    """a container asks for a name of its network, as fast as it is answered (bench_dns)"""
    api, name = target.api, next(NAMES)
    api.ask("POST", "/networks/create", {"Name": name})
    api.ask("POST", f"/containers/create?name={name}", {"Image": target.image, "HostConfig": {"NetworkMode": name}})
    try:
        api.ask("POST", f"/containers/{name}/start")
        pid = api.ask("GET", f"/containers/{name}/json")["State"]["Pid"]
        while True:
            (_, rate, _), = target.program("bench_dns", f"/proc/{pid}/ns/net", name, "0.2" if target.brief else "2")
            yield {"dns_answers": rate}
    finally:
        api.ask("DELETE", f"/containers/{name}?force=1")
        api.ask("DELETE", f"/networks/{name}")
