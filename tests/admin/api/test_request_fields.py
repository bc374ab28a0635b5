"""Unknown fields, and bodies that are not valid JSON."""

from admin.api.request_fields import IGNORED_HEADER

BLOCK = {"subject": "client-id", "value": "pump"}


def test_ignored_fields_are_named(admin):
    answer = admin.post("/blocked", json=BLOCK | {"pattern": True, "expires_at": "2027-01-01"})
    assert (answer.status_code, answer.headers[IGNORED_HEADER]) == (201, "pattern,expires_at")
    assert [warning.split("'")[1] for warning in answer.json()["warnings"]] == ["pattern", "expires_at"]
    assert "'hours'" in admin.post("/tokens", json={"name": "ci", "hours": 1}).json()["warnings"][0]
    assert admin.patch("/users/first", json={"rôle\n": "viewer"}).headers[IGNORED_HEADER] == "r%C3%B4le%0A"
    assert admin.get("/blocked?q=a&limit=1").headers[IGNORED_HEADER] == "q"
    assert IGNORED_HEADER not in admin.post("/blocked", json=BLOCK).headers


def test_no_spelling_of_a_dry_run_is_ignored(admin, services):
    assert admin.post("/blocked", json=BLOCK | {"dry_run": True}).status_code == 422
    for query in ("dry_run", "dryRun=All", "dry-run=1", "dry_run=true&dry_run=false"):
        assert admin.post(f"/blocked?{query}", json=BLOCK).status_code == 422
        assert (
            admin.post(f"/credentials/import?{query}", content="name,username,password\na,b,c").status_code
            == 422
        )
    assert services.blocked.list() == services.credentials.list() == []
    assert admin.post("/blocked?dry_run=false", json=BLOCK).status_code == 201


def test_a_null_character_in_a_path_is_rejected(admin):
    assert [admin.delete(f"/users/{name}").status_code for name in ("a%00", "a%2500")] == [422, 404]


def test_invalid_json_is_explained_and_not_quoted(admin):
    for body, kind, cause in (
        ('{\n"password": "hush",\n}', "json", "trailing comma before end of object: line 2 column 19"),
        ('{"password": "hush', "json", "Unterminated string starting at: line 1 column 14"),
        ('{"password": "hush\\ud800"}', "json", "not valid UTF-8"),
        ("[" * 100 + "]" * 100, "json", "nested too deeply"),
        ('{"password": "hush"}', "x-www-form-urlencoded", "Content-Type: application/json"),
    ):
        answer = admin.post("/users", content=body, headers={"Content-Type": f"application/{kind}"})
        assert (answer.status_code, cause in answer.text, "hush" in answer.text) == (422, True, False), (
            answer.text
        )
