"""Browser sessions, as the servers see them. tests/system/web has the browser's side."""

import contextlib
import http.client

import pytest

from tests.lib.managed import ManagedCluster
from tests.system.e2e.security.test_authorization import bearer, new_token
from tests.system.e2e.servers.test_clocks import restart_with_own_clock, set_clock
from tests.system.e2e.servers.test_overload import begin

pytestmark = pytest.mark.sanitized


@pytest.mark.cluster(kind=ManagedCluster, servers=3, agents=0)
def test_a_session_needs_both_halves_and_has_the_rights_of_its_token(cluster):
    leader = cluster.wait_leader()
    follower = min(set(cluster.numbers()) - {leader})
    token = new_token(cluster, "ann", "deploy application:shop")

    def sign_in():
        response = cluster.request("POST", "/v1/session", None, leader, bearer(token["secret"]))
        cookie, *attributes = response.headers["Set-Cookie"].split("; ")
        assert {"HttpOnly", "Secure", "SameSite=Strict"} <= set(attributes), str(attributes)
        assert token["secret"] not in cookie + response.text, "the token is readable"
        return {"Authorization": f"Session {response.json['key']}", "Cookie": cookie}

    def ask(headers, status, method="PUT", path="/v1/applications/shop"):
        response = cluster.request(method, path, {}, follower, headers)
        assert response.status == status, f"{method} {path} with {headers}"
        return response

    session, other = sign_in(), sign_in()
    name, value = session["Cookie"].split("=", 1)
    for change in (
        {"Authorization": None},
        {"Authorization": other["Authorization"]},
        {"Authorization": f"Bearer {value}"},
        {"Cookie": None},
        {"Cookie": f"{name}={other['Cookie'].split('=', 1)[1]}"},
        {"Cookie": f"{name}={value[:-8]}"},
    ):
        ask(session | change, 401)
    ask(session | {"Origin": "https://127.0.0.1:1"}, 403)
    ask(session, 403, path="/v1/applications/bank")
    ask(session | {"Cookie": f"{other['Cookie']}; {session['Cookie']}"}, 201)
    large = "; ".join(f"sso{number}={'0' * 4000}" for number in range(3))
    for foreign in ('consent={"ads": 0}', "columns=a,b", 'screen=27"', "flag", f"{name}=x", large):
        ask(session | {"Cookie": f"{foreign}; {session['Cookie']}; theme=dark"}, 200)
    ask(session, 409, "POST", "/v1/session")

    cleared = ask(session, 204, "DELETE", "/v1/session").headers["Set-Cookie"]
    assert cleared.startswith(f"{name}=; Max-Age=0;"), cleared
    ask(other, 200)
    cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=204)
    ask(other, 401)


@pytest.mark.cluster(kind=ManagedCluster, servers=1, agents=0)
def test_a_session_and_its_streams_end_after_twelve_hours(cluster):
    restart_with_own_clock(cluster, "server-1")
    response = cluster.request("POST", "/v1/session")
    session = {
        "Authorization": f"Session {response.json['key']}",
        "Cookie": response.headers["Set-Cookie"].split(";")[0],
    }
    set_clock(cluster, "server-1", 11 * 3600)
    with contextlib.ExitStack() as stack:
        stream = begin(stack, cluster, "/v1/events", session)
        assert stream.status == 200
        set_clock(cluster, "server-1", 13 * 3600)
        with contextlib.suppress(http.client.IncompleteRead):
            stream.read()
    assert "expired" in cluster.api("GET", "/v1/nodes", status=401, headers=session)["detail"]
    cluster.api("GET", "/v1/nodes")
