import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { waitForReplicas } from '../../support/services.ts';
import { HEARTBEAT_PERIODS } from '../../support/timing.ts';

/** Longer than the three heartbeat periods after which a silent node is marked down. */
const BEYOND_HEARTBEAT_TIMEOUT_MS = 7_000;

let first: Daemon;
let second: Daemon;
const docker = (line: string, ...extraArgs: string[]) => first.dockerOk([...line.split(' '), ...extraArgs]);
const tasks = () => docker('service ps web --format', '{{.ID}} {{.DesiredState}}');
const inspectSecond = (format: string) => docker('node inspect second -f', format);

beforeAll(async () => {
  first = await Daemon.start({ engine: 'embedded', configuration: { hostname: 'first' } });
  second = await Daemon.start({ engine: 'embedded', configuration: { hostname: 'second' } });
  await Promise.all([importBusybox(first), importBusybox(second), first.initSwarm()]);
  await setHeartbeat(first.socket, 'short');
  const token = await docker('swarm join-token -q worker');
  const addresses = ['--listen-addr', second.address, '--advertise-addr', second.address];
  await second.dockerOk(['swarm', 'join', ...addresses, '--token', token, first.address]);
  await docker('service create -qd --no-resolve-image --mode global --name web busybox', ...runUntilStopped());
  await waitForReplicas(first, 'web', 2);
});
afterAll(async () => {
  await second?.dispose();
  await first?.dispose();
});

const operations: Readonly<Record<string, () => Promise<unknown>>> = {
  'consecutive CA rotations': async () => {
    for (let rotation = 0; rotation < 6; rotation++) await docker('swarm ca --rotate -q');
  },
  'consecutive promotions and demotions': async () => {
    const state = () => second.dockerOk(['info', '-f', '{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}']);
    for (let round = 0; round < 2; round++) {
      await docker('node promote second');
      await expect.poll(() => inspectSecond('{{with .ManagerStatus}}{{.Reachability}}{{end}}')).toBe('reachable');
      await docker('node demote second');
      await expect.poll(state).toBe('active false');
    }
  },
  "a graceful stop of a worker's daemon after it has streamed logs": async () => {
    await docker('service logs web');
    await second.stop();
    await sleep(BEYOND_HEARTBEAT_TIMEOUT_MS);
    await second.launch();
  },
  'enabling autolock, unlocking, rotating the key and disabling autolock': async () => {
    await docker('swarm update --autolock');
    const key = await docker('swarm unlock-key -q --rotate');
    await first.stop();
    await first.launch();
    await first.dockerOk(['swarm', 'unlock'], { input: `${key}\n` });
    await docker('swarm update --autolock=false');
  },
  'a backup': async () => {
    expect((await first.call('POST', '/ruche/backup', { Passphrase: 'a long test passphrase' })).status).toBe(200);
  },
  'token rotations and changes of the swarm and node settings': async () => {
    for (const role of ['worker', 'manager']) await docker(`swarm join-token --rotate ${role}`);
    for (const period of ['10s', HEARTBEAT_PERIODS.short])
      await docker(`swarm update --dispatcher-heartbeat ${period}`);
    await docker('swarm update --cert-expiry 2h');
    for (const change of ['--label-add a=b', '--label-rm a', '--availability pause', '--availability active'])
      await docker(`node update ${change} second`);
  },
};

test.each(Object.entries(operations))('keeps all tasks running through %s', async (_name, operate) => {
  const initialTasks = await tasks();
  await operate();
  await sleep(BEYOND_HEARTBEAT_TIMEOUT_MS);
  await expect.poll(() => docker('node ls --format {{.Status}}')).toBe('Ready\nReady');
  expect(await tasks()).toBe(initialTasks);
  await waitForReplicas(first, 'web', 2);
});
