"""Browser sessions, as the servers see them. tests/system/web has the browser's side."""

import pytest

from tests.lib.harness import expect, expect_equal
from tests.system.e2e.security.test_authorization import bearer, new_token


@pytest.mark.cluster(closed=True, agents=0)
def test_a_session_needs_both_halves_and_has_the_rights_of_its_token(cluster):
    leader = cluster.wait_leader()
    follower = min(set(cluster.numbers()) - {leader})
    token = new_token(cluster, "ann", "deploy supervisor:shop")

    def sign_in():
        response = cluster.request("POST", "/v1/session", None, leader, bearer(token["secret"]))
        cookie, *attributes = response.headers["Set-Cookie"].split("; ")
        expect({"HttpOnly", "Secure", "SameSite=Strict"} <= set(attributes), str(attributes))
        expect(token["secret"] not in cookie + response.text, "the token is readable")
        return {"Authorization": f"Session {response.json['key']}", "Cookie": cookie}

    def ask(headers, status, method="PUT", path="/v1/supervisors/shop"):
        response = cluster.request(method, path, {}, follower, headers)
        expect_equal(response.status, status, f"{method} {path} with {headers}")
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
    ask(session, 403, path="/v1/supervisors/bank")
    ask(session | {"Cookie": f"{other['Cookie']}; {session['Cookie']}"}, 201)
    ask(session, 409, "POST", "/v1/session")

    cleared = ask(session, 204, "DELETE", "/v1/session").headers["Set-Cookie"]
    expect(cleared.startswith(f"{name}=; Max-Age=0;"), cleared)
    ask(other, 200)
    cluster.api("DELETE", f"/v1/tokens/{token['id']}", status=204)
    ask(other, 401)
