// A host whose resolv.conf names only 127.0.0.53, as with systemd-resolved.
import type { ChildProcess } from 'node:child_process';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { cliOf } from '../../support/local-networks.ts';
import { MountNamespace } from '../../support/mount-namespace.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';
import { startUpstream, UPSTREAM_ANSWER } from '../../support/upstream-dns.ts';

const LOOK_UP = 'nslookup -type=a db.example.test';

let namespaces: readonly NetworkNamespace[] = [];
let mounts: MountNamespace;
let stub: ChildProcess;
let daemon: Daemon;
const { docker } = cliOf(() => daemon);

beforeAll(async () => {
  namespaces = await NetworkNamespace.createBridged(1);
  const network = namespaces[0] as NetworkNamespace;
  stub = await startUpstream(network.name, '127.0.0.53');
  mounts = await MountNamespace.create('/etc');
  await mounts.run('sh', '-ec', 'rm -f /etc/resolv.conf; echo nameserver 127.0.0.53 > /etc/resolv.conf');
  daemon = await Daemon.start({ engine: 'embedded', network, mounts });
  await importBusybox(daemon);
  await daemon.initSwarm();
  await docker('network create -d overlay wide');
  await docker('network create local');
  await docker('network create --config-only --subnet 100.64.1.0/24 -o parent=eth0 lan-config');
  await docker('network create -d macvlan --scope swarm --config-from lan-config lan');
});
afterAll(async () => {
  stub?.kill('SIGKILL');
  await daemon?.dispose();
  await mounts?.dispose();
  for (const namespace of namespaces) await namespace.dispose();
});

test.each(['host', 'bridge', 'wide', 'lan'])('a task on the network %s resolves external names', async (network) => {
  const name = `on-${network}`;
  await docker(
    `service create -qd --no-resolve-image --stop-signal KILL --name ${name} --network ${network} busybox sleep 999`,
  );
  await waitForReplicas(daemon, name);
  const id = await docker(`ps -q -f name=${name}`);
  expect(await docker(`exec ${id} ${LOOK_UP}`)).toContain(UPSTREAM_ANSWER);
  expect(await docker(`run --rm --network container:${id} busybox ${LOOK_UP}`)).toContain(UPSTREAM_ANSWER);
});

test.each(['host', 'bridge', 'local'])('a container on the network %s resolves external names', async (network) => {
  expect(await docker(`run --rm --network ${network} busybox ${LOOK_UP}`)).toContain(UPSTREAM_ANSWER);
});

test.each(['host', 'default'])('a build on the network %s resolves external names', async (network) => {
  const input = `FROM busybox\nRUN ${LOOK_UP} | grep ${UPSTREAM_ANSWER}\n`;
  const options = { input, env: { DOCKER_BUILDKIT: '0' } };
  const { status, stderr } = await daemon.docker(['build', '--no-cache', '--network', network, '-'], options);
  expect(status, stderr).toBe(0);
});
