"""Uses python3-etcd3 and prints the results.

Arguments: the CA's file, the endpoints with the leader first.
"""

import io
import itertools
import sys
import time

import etcd3
import grpc
from etcd3 import etcdrpc
from etcd3.etcdrpc.auth_pb2 import Permission
from google.protobuf.text_format import MessageToString


def connect(endpoint, **login):
    host, port = endpoint.rsplit(":", 1)
    options = [("grpc.%s_reconnect_backoff_ms" % which, 200) for which in ("initial", "min", "max")]
    return etcd3.client(host=host, port=int(port), ca_cert=sys.argv[1], timeout=20, grpc_options=options, **login)


def show(what, result):
    if hasattr(result, "DESCRIPTOR"):
        result = MessageToString(result, as_one_line=True)
    print(what + ":", result, flush=True)


def failure(what, call):
    try:
        show(what, call())
    except Exception as error:
        details = error.details() if hasattr(error, "details") else vars(error)
        show(what, (type(error).__name__, details))


def ask(request):
    print("!", request, flush=True)
    sys.stdin.readline()


def event(e):
    return type(e).__name__, e.key, e.value, e.mod_revision, e.version, e.prev_value


def keys_and_transactions(client):
    show("put", client.put("/k/a", "1"))
    show("put again", client.put("/k/a", "2", prev_kv=True))
    show("create", client.put_if_not_exists("/k/b", "1"))
    show("create again", client.put_if_not_exists("/k/b", "2"))
    show("replace", client.replace("/k/b", "1", "3"))
    show("replace what is not there", client.replace("/k/b", "1", "4"))
    show("get", client.get_response("/k/b"))
    show("get nothing", client.get("/none"))
    show("prefix", client.get_prefix_response("/k/", sort_order="descend", sort_target="mod"))
    show("keys only", client.get_prefix_response("/k/", keys_only=True))
    show("range", client.get_range_response("/k/a", "/k/b", serializable=True))
    show("all", client.get_all_response())
    t = client.transactions
    for value in "2", "other":
        succeeded, responses = client.transaction(
            compare=[t.value("/k/a") == value, t.version("/k/a") > 0, t.create("/none") == 0, t.mod("/k/a") < 100],
            success=[t.put("/k/c", "1"), t.txn(compare=[], success=[t.put("/k/d", "1")], failure=[]), t.delete("/k/b")],
            failure=[t.get("/k/a")])
        show("transaction", succeeded)
        for response in responses:
            if isinstance(response, list):
                response = [(value, metadata.key, metadata.mod_revision) for value, metadata in response]
            show("  response", response)
    show("delete", client.delete("/k/d", prev_kv=True, return_response=True))
    show("delete nothing", client.delete("/k/d"))
    show("delete prefix", client.delete_prefix("/k/"))
    failure("empty key", lambda: client.put("", "1"))
    failure("too large", lambda: client.put("/k/a", "x" * (1600 * 1024)))


def watches(client):
    first = client.put("/w/a", "1").header.revision
    events, cancel = client.watch_prefix("/w/", start_revision=first, prev_kv=True)
    client.put("/w/a", "2")
    client.put("/w/b", "1")
    client.delete_prefix("/w/")
    for e in itertools.islice(events, 5):
        show("event", event(e))
    cancel()
    failure("nothing happens", lambda: client.watch_once("/w/a", timeout=0.2))
    client.compact(first + 2, physical=True)
    failure("compacted watch", lambda: next(client.watch("/w/a", start_revision=first)[0]))
    failure("compacted again", lambda: client.compact(first))


def leases_and_locks(client, other):
    lease = client.lease(600, lease_id=77)
    client.put("/l/a", "1", lease=lease)
    show("lease", (lease.granted_ttl, 0 < lease.remaining_ttl <= 600, list(lease.keys)))
    show("refresh", lease.refresh()[0])
    failure("the same lease", lambda: client.lease(600, lease_id=77))
    lease.revoke()
    show("revoked", client.get("/l/a"))
    failure("revoked twice", lease.revoke)
    revision = client.put("/l/b", "1", lease=client.lease(1)).header.revision
    show("expired", event(client.watch_once("/l/b", timeout=20, start_revision=revision + 1)))
    # Waiting for a lock fails in this package with current versions of tenacity.
    second = other.lock("mutex")
    with client.lock("mutex", ttl=60) as first:
        show("locked", (first.is_acquired(), second.is_acquired(), second.release()))
        show("refresh the lock", first.refresh()[0])
    show("unlocked", (first.is_acquired(), second.acquire(), second.is_acquired(), second.release()))


def maintenance(client):
    show("version", client.status().version)
    show("a member leads", client.status().leader.name in {m.name for m in client.members})
    show("members", sorted(m.name for m in client.members))
    show("hash is a number", client.hash() > 0)
    show("defragment", client.defragment())
    show("alarms", (len(client.create_alarm()), len(list(client.list_alarms()))))
    failure("no space", lambda: client.put("/a", "1"))
    show("disarm", (len(client.disarm_alarm()), len(list(client.list_alarms()))))
    snapshot = io.BytesIO()
    client.snapshot(snapshot)
    show("snapshot", len(snapshot.getvalue()) > 10000)


def restart(client, other):
    """Kills the member that the client is connected to, the leader."""
    client.put("/r/a", "1")
    events, _ = client.watch("/r/a")
    ask("kill 0")
    failure("the watch", lambda: next(events))
    failure("put", lambda: client.put("/r/a", "2"))
    deadline = time.monotonic() + 60
    while True:
        try:
            other.put("/r/a", "3")
            break
        except etcd3.exceptions.Etcd3Exception:
            if time.monotonic() > deadline:
                raise
    ask("start 0")
    grpc.channel_ready_future(client.channel).result(timeout=60)
    show("after the restart", client.get("/r/a")[0])


def users(endpoint, client):
    auth = etcdrpc.AuthStub(client.channel)
    for name in "root", "u":
        auth.UserAdd(etcdrpc.AuthUserAddRequest(name=name, password="pass"))
        auth.RoleAdd(etcdrpc.AuthRoleAddRequest(name=name))
        auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user=name, role=name))
    permission = Permission(permType=Permission.READWRITE, key=b"/u/", range_end=b"/u0")
    auth.RoleGrantPermission(etcdrpc.AuthRoleGrantPermissionRequest(name="u", perm=permission))
    auth.AuthEnable(etcdrpc.AuthEnableRequest())
    failure("nobody", lambda: client.get("/u/a"))
    failure("wrong password", lambda: connect(endpoint, user="u", password="wrong"))
    user = connect(endpoint, user="u", password="pass")
    revision = user.put("/u/a", "1").header.revision
    show("own key", user.get("/u/a")[0])
    show("own watch", event(user.watch_once("/u/a", timeout=20, start_revision=revision)))
    failure("other key", lambda: user.put("/other", "1"))
    failure("not an administrator", lambda: user.compact(revision))
    root = connect(endpoint, user="root", password="pass")
    show("root", root.delete("/u/a"))


def main(endpoints):
    client, other = connect(endpoints[0]), connect(endpoints[1])
    keys_and_transactions(client)
    watches(client)
    leases_and_locks(client, other)
    maintenance(client)
    restart(client, other)
    users(endpoints[0], client)


main(sys.argv[2:])
