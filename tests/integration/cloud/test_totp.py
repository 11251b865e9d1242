"""Logins with TOTP by stock's keystoneauth, with oathtool as the authenticator."""

import uuid

import pytest
from keystoneauth1 import exceptions, session
from keystoneauth1.identity import v3

from harness.process import run

SECRET = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"
BOTH = [["password", "totp"]]


class User:
    """A new user with a password and an authenticator, which no rule asks for yet."""

    def __init__(self, admin):
        self.admin = admin
        self.url = admin.openrc["OS_AUTH_URL"]
        self.id = admin.ok("POST", "/identity/v3/users", {"user": {"name": uuid.uuid4().hex, "password": "p"}})["user"]["id"]
        admin.ok("POST", "/identity/v3/credentials", {"credential": {"user_id": self.id, "type": "totp", "blob": SECRET}})

    def set_rules(self, rules, status=200):
        options = {"multi_factor_auth_enabled": True, "multi_factor_auth_rules": rules}
        assert self.admin.ask("PATCH", f"/identity/v3/users/{self.id}", {"user": {"options": options}})[0] == status

    def password(self, text="p"):
        return v3.PasswordMethod(user_id=self.id, password=text)

    def code(self, when="now"):
        return v3.TOTPMethod(user_id=self.id, passcode=run("oathtool --totp --base32 --now", when, SECRET).strip())

    def log_in(self, *methods):
        return v3.Auth(self.url, list(methods), unscoped=True).get_access(session.Session())

    def refusal(self, *methods, error=exceptions.Unauthorized):
        with pytest.raises(error) as raised:
            self.log_in(*methods)

        return raised.value


@pytest.fixture
def ann(cloud):
    return User(cloud)


def test_a_code_alone_logs_in_only_where_a_rule_says_so(ann):
    ann.refusal(ann.code())

    ann.set_rules([["totp"]])
    ann.log_in(ann.code())


def test_a_rule_with_an_empty_method_refusal(ann):
    ann.set_rules([["password", ""]], status=400)


def test_both_factors_must_be_right_and_of_one_user(cloud, ann):
    ann.set_rules(BOTH)
    assert ann.log_in(ann.password(), ann.code())._data["token"]["methods"] == ["password", "totp"]

    ann.refusal(ann.password("wrong"), ann.code())
    ann.refusal(ann.password(), User(cloud).code())
    ann.refusal(ann.password(), ann.code("70 seconds ago"))


def test_a_code_works_once_and_voids_the_one_before(ann):
    ann.set_rules(BOTH)
    earlier = ann.code("30 seconds ago")
    code = ann.code()
    ann.log_in(ann.password(), code)

    ann.refusal(ann.password(), earlier)
    assert "has been used" in str(ann.refusal(ann.password(), code))


def test_only_a_token_of_both_factors_gives_another(ann):
    by_password = ann.log_in(ann.password())
    ann.set_rules(BOTH)
    by_both = ann.log_in(ann.password(), ann.code())

    ann.log_in(v3.TokenMethod(token=by_both.auth_token))
    ann.refusal(v3.TokenMethod(token=by_password.auth_token))


def test_a_receipt_stands_for_the_password_in_a_second_step(cloud, ann):
    ann.set_rules(BOTH)
    half = ann.refusal(ann.password(), error=exceptions.MissingAuthMethods)
    assert half.methods == ["password"]
    assert half.required_auth_methods == BOTH

    ann.log_in(v3.ReceiptMethod(receipt=half.receipt), ann.code())
    ann.refusal(v3.ReceiptMethod(receipt=half.receipt), User(cloud).code())
    ann.refusal(v3.ReceiptMethod(receipt=half.receipt[:-2]), ann.code())
    ann.refusal(v3.TokenMethod(token=half.receipt), error=exceptions.NotFound)


def test_only_who_has_the_password_uses_up_the_five_tries(ann):
    ann.set_rules(BOTH)
    stale = ann.code("1 hour ago")
    for _ in range(6):
        ann.refusal(stale)
    ann.log_in(ann.password(), ann.code())

    for _ in range(5):
        ann.refusal(ann.password(), stale)
    assert "Too many" in str(ann.refusal(ann.password(), ann.code()))


def test_an_authenticator_that_no_rule_would_ask_for_refusal(ann):
    ann.set_rules([["password"]])
    own = session.Session(v3.Auth(ann.url, [ann.password()], unscoped=True))
    enrolment = {"secret": SECRET, "passcode": ann.code().passcode, "password": "p"}
    assert own.put(f"{ann.url}/users/{ann.id}/totp", json=enrolment, raise_exc=False).status_code == 409
