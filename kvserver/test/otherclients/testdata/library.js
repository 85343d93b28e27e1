// Uses the npm package etcd3 and prints the results. Arguments: the CA's file, the
// endpoints with the leader first.
'use strict';

const fs = require('node:fs');
const { once } = require('node:events');
const readline = require('node:readline');
const tls = require('node:tls');
const { Etcd3, EtcdLockFailedError } = require('etcd3');

// grpc-js sends an IP address as the server name, which Node.js refuses. Its option for
// another name does not reach the connection on which etcd3 logs in.
const connectTLS = tls.connect;
tls.connect = ({ servername, ...options }, ...rest) => connectTLS({ ...options, host: servername }, ...rest);

const [ca, ...endpoints] = process.argv.slice(2);
const answers = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();

function connect(hosts, auth) {
  return new Etcd3({
    hosts: hosts.map(host => `https://${host}`),
    credentials: { rootCertificate: fs.readFileSync(ca) },
    auth,
  });
}

function show(what, result) {
  const text = (key, value) => (value?.type === 'Buffer' ? Buffer.from(value.data).toString() : value);
  console.log(`${what}: ${JSON.stringify(result, text)}`);
}

async function failure(what, promise) {
  try {
    show(what, await promise);
  } catch (error) {
    show(what, [error.constructor.name, error.message]);
  }
}

async function ask(request) {
  console.log(`! ${request}`);
  await answers.next();
}

async function keysAndTransactions(client) {
  const space = client.namespace('/k/');
  show('put', await space.put('a').value('1'));
  show('previous', await space.put('a').value('2').getPrevious());
  await space.put('b').value(7);
  show('string', await space.get('a').string());
  show('number', await space.get('b').number());
  show('exists', [await space.get('b').exists(), await space.get('c').exists()]);
  show('get', await space.get('a').exec());
  show('all', await space.getAll().sort('Mod', 'Descend').strings());
  show('limited', await client.getAll().prefix('/k/').limit(1).exec());
  show('count', await client.getAll().count());
  show('an old revision', await space.get('a').revision(2).string());
  for (const value of ['2', 'other']) {
    show('transaction', await space.if('a', 'Value', '==', value).and('a', 'Version', '>', 1).and('none', 'Create', '==', 0)
      .then(space.put('c').value('1'), space.delete().key('b')).else(space.get('a')).commit());
  }
  const other = client.namespace('/k/');
  let conflicts = -1;
  await space.stm().transact(async tx => {
    conflicts += 1;
    const value = await tx.get('a').number();
    if (conflicts === 0) {
      await other.put('a').value(5);
    }
    await tx.put('a').value(value + 1);
  });
  show('software transaction', [conflicts, await space.get('a').number()]);
  show('delete', await space.delete().key('a').getPrevious());
  show('delete all', await space.delete().all());
  await failure('an empty key', client.put('').value('1'));
  await failure('a revision to come', client.get('a').revision(1000).exec());
}

// collect prints n events of a watcher. A watcher of old revisions must not be awaited
// before: its events would be lost.
function collect(watcher, n) {
  return new Promise(resolve => {
    watcher.on('data', ({ events }) => {
      for (const event of events) {
        show('event', event);
        n -= 1;
      }
      if (n === 0) {
        resolve();
      }
    });
  });
}

async function watches() {
  const client = connect(endpoints.slice(0, 1)); // where the compaction is known at once
  const { header } = await client.put('/w/a').value('1');
  const watcher = client.watch().prefix('/w/').startRevision(header.revision).withPreviousKV().watcher();
  const done = collect(watcher, 4);
  await client.put('/w/a').value('2');
  await client.put('/w/b').value('1');
  await client.delete().key('/w/a');
  await done;
  await watcher.cancel();
  const deletions = await client.watch().prefix('/w/').only('delete').create();
  const deleted = collect(deletions, 1);
  await client.put('/w/b').value('2');
  await client.delete().key('/w/b');
  await deleted;
  await deletions.cancel();
  await client.kv.compact({ revision: String(Number(header.revision) + 2), physical: true });
  const late = client.watch().key('/w/a').startRevision(header.revision).watcher();
  const [error] = await once(late, 'error', { signal: AbortSignal.timeout(20000) }).catch(reason => [reason]);
  show('a compacted watch', [error.constructor.name, error.message]);
}

async function leasesAndLocks(client, other) {
  const lease = client.lease(60);
  await lease.put('/l/a').value('1');
  const id = await lease.grant();
  show('lease', await client.leaseClient.leaseTimeToLive({ ID: id, keys: true }).then(({ grantedTTL, keys }) => [grantedTTL, keys]));
  show('keep alive', (await lease.keepaliveOnce()).TTL);
  await lease.revoke();
  show('revoked', await client.get('/l/a'));
  const short = client.lease(1, { autoKeepAlive: false });
  const { header } = await short.put('/l/b').value('1');
  await collect(client.watch().key('/l/b').startRevision(String(Number(header.revision) + 1)).watcher(), 1);

  const lock = await client.lock('mutex').ttl(60).acquire();
  const error = await other.lock('mutex').acquire().catch(reason => reason);
  show('locked', error instanceof EtcdLockFailedError);
  await lock.release();
  show('locked by another', await other.lock('mutex').do(() => 'result'));
}

async function elections(client, other) {
  const [a, b] = [client, other].map(each => each.election('seat', 60));
  const observer = await other.election('seat').observe();
  const first = a.campaign('a');
  await first.wait();
  if (observer.leader() !== 'a') {
    await once(observer, 'change');
  }
  show('leader', [observer.leader(), await b.leader()]);
  const changed = once(observer, 'change');
  await first.proclaim('a again');
  show('proclaimed', await changed);
  const second = b.campaign('b');
  const elected = second.wait();
  await once(second, '_isWaiting');
  await first.resign();
  await elected;
  show('next leader', await a.leader());
  await observer.cancel();
  await second.resign();
}

// The client has all endpoints, and the leader is killed.
async function restart(client) {
  const { header } = await client.put('/r/a').value('1');
  const watcher = client.watch().key('/r/a').startRevision(header.revision).watcher();
  const values = [];
  watcher.on('put', kv => values.push(kv.value.toString()));
  const seen = async value => {
    while (values.at(-1) !== value) {
      await once(watcher, 'put');
    }
  };
  await seen('1');
  const lease = client.lease(60);
  await lease.put('/r/lease').value('1');
  await ask('kill 0');
  const write = async value => {
    for (const deadline = Date.now() + 60000; ; ) {
      try {
        return await client.put('/r/a').value(value);
      } catch (error) {
        if (Date.now() > deadline) {
          throw error;
        }
      }
    }
  };
  await write('2');
  await ask('start 0');
  await write('3');
  await seen('3');
  show('the watch goes on', [...new Set(values)]);
  show('the lease lives', [lease.revoked(), await client.get('/r/lease')]);
  await lease.revoke();
  await watcher.cancel();
}

// Everything is asked of one member: the others learn of a change a little later.
async function users() {
  const member = endpoints.slice(0, 1);
  const client = connect(member);
  const root = await client.role('root').create();
  const role = await client.role('r').create();
  await role.grant({ permission: 'Readwrite', range: client.range({ prefix: '/u/' }) });
  show('permissions', await role.permissions());
  await (await client.user('root').create('pass')).addRole(root);
  await (await client.user('u').create('pass')).addRole(role);
  await failure('the same user', client.user('u').create('pass'));
  show('users', (await client.getUsers()).map(({ name }) => name));
  await client.auth.authEnable();
  await failure('nobody', client.get('/u/a'));
  await failure('a wrong password', connect(member, { username: 'u', password: 'wrong' }).get('/u/a'));
  const user = connect(member, { username: 'u', password: 'pass' });
  const { header } = await user.put('/u/a').value('1');
  show('own key', await user.get('/u/a'));
  await collect(user.watch().key('/u/a').startRevision(header.revision).watcher(), 1);
  await failure('another key', user.put('/other').value('1'));
  const administrator = connect(member, { username: 'root', password: 'pass' });
  await administrator.user('u').removeRole('r');
  await failure('no longer', user.put('/u/a').value('2'));
  show('roles', (await administrator.getRoles()).map(({ name }) => name));
  await administrator.auth.authDisable();
}

async function main() {
  const client = connect(endpoints);
  const other = connect(endpoints.slice(1));
  await keysAndTransactions(client);
  await watches();
  await leasesAndLocks(client, other);
  await elections(client, other);
  await restart(client);
  await users();
  process.exit(0);
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
