"""A proxy whose routes are out of date. tests/system/product has the random faults."""

import pytest

from tests.lib.managed import ManagedCluster
from tests.lib.programs import Program, send_request
from tests.lib.visitors import Site


class OnePortCluster(ManagedCluster):
    def agent_flags(self, number):
        return ["--ports", "20100-20100"]


def start_proxy(cluster, address):
    servers = ",".join(map(cluster.url, cluster.numbers()))
    arguments = [cluster.brood, "proxy", "--server", servers, "--listen", address]
    proxy = Program(cluster, f"proxy-{address.partition(':')[2]}", arguments)
    proxy.environment = cluster.environment
    cluster.programs[proxy.name] = proxy.start()
    return proxy


@pytest.mark.cluster(kind=OnePortCluster, servers=1, agents=1)
def test_a_stale_route_does_not_lead_to_the_next_owner_of_its_port(cluster):
    site = Site(cluster, count="on_demand", on_demand={"auto_create": False})
    site.fields |= {"isolation": False}  # so that the keys get a port of the node
    site.release()
    address, workers = f"127.0.0.1:{cluster.port + 3}", "/v1/services/site/keys"
    proxy = start_proxy(cluster, address)

    def start(key):
        cluster.api("PUT", f"{workers}/{key}", status=(200, 201))
        return cluster.child(f"site/{key}")["ports"]

    def pass_port(former, key):
        cluster.api("DELETE", f"{workers}/{former}?wait")
        assert start(key) == ports

    ports = start("first")
    site.wait_served(address, "first")
    pass_port("first", "alice")  # the proxy learns this route, but has no connection to it
    with site.connect(address) as connection:
        assert send_request(connection, "GET", "/", None, site.headers("nobody")).status == 404
        assert connection.sock is not None, "the proxy has closed the connection"
        proxy.freeze()
        # When the proxy continues, it finds this request before the withdrawal of the route.
        connection.request("POST", "/", b"stale", site.headers("alice"))
        pass_port("alice", "bob")
        proxy.thaw()
        response = connection.getresponse()
        assert response.status == 404, response.read()
    assert "stale" not in site.journal.read_text()
