import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { apiCallOk } from '../../support/api-call.ts';
import { waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

/**
 * The full test uses SNAPSHOT_MB=500 LINK_MBIT=100 and takes minutes. The smaller default transfer still lasts for
 * several election timeouts, and its slower link delays heartbeats even more.
 */
const SNAPSHOT_MB = Number(process.env.SNAPSHOT_MB ?? 16);
const LINK_MBIT = Number(process.env.LINK_MBIT ?? 25);
/** Each service adds 2 MB, because its 1 MB of labels is also stored in its task template. */
const SERVICES = SNAPSHOT_MB / 2;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`slow-${process.pid}`, { managers: 3, workers: 0 });
});
afterAll(() => swarm?.down());

interface LogEntry {
  readonly msg: string;
  readonly role?: string;
}

async function readLogEntries(host: string): Promise<readonly LogEntry[]> {
  const lines = (await readFile(swarm.logOf(host), 'utf8')).split('\n').filter((line) => line.startsWith('{'));
  return lines.map((line) => JSON.parse(line) as LogEntry);
}

const elections = async (host: string) =>
  (await readLogEntries(host)).filter(({ msg }) => msg === 'leadership changed');

/** Consumes an API stream until it closes, and counts the bytes received. */
function drain(socketPath: string, method: string, path: string, body?: unknown) {
  let bytes = 0;
  const headers = { 'content-type': 'application/json' };
  const call = request({ socketPath, method, path, headers }, (response) => {
    response.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
    });
    response.on('error', () => undefined);
  });
  call.on('error', () => undefined);
  call.end(body === undefined ? undefined : JSON.stringify(body));
  return { bytes: () => bytes, close: () => call.destroy() };
}

test('sending a large snapshot over a slow link saturated with container output triggers no election', async () => {
  const leader = await swarm.leader();
  const [laggingManager = '', other = ''] = swarm.managers.filter((host) => host !== leader);
  const callLeader = (method: string, path: string, body?: unknown) =>
    apiCallOk(swarm.socketOf(leader), method, path, body);
  // Produces twice as much output as the link can carry.
  const floodScript = `while :; do head -c ${LINK_MBIT * 12_500} /dev/zero | tr '\\0' x; echo; sleep 0.05; done`;
  const ContainerSpec = { Image: 'busybox', Command: ['sh', '-c', floodScript] };
  const Placement = { Constraints: [`node.hostname==${leader}`] };
  await callLeader('POST', '/services/create', { Name: 'flood', TaskTemplate: { ContainerSpec, Placement } });

  await swarm.kill(laggingManager);
  const { Version, Spec } = (await callLeader('GET', '/swarm')) as { Version: { Index: number }; Spec: object };
  // Retain no entries for slow followers, so that the stopped manager needs a snapshot.
  const Raft = { SnapshotInterval: Math.ceil(SERVICES / 4), LogEntriesForSlowFollowers: 0 };
  await callLeader('POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Raft });
  for (let number = 0; number < SERVICES; number++) {
    const Labels = { large: String(number).padEnd(1_000_000, 'x') };
    const TaskTemplate = { ContainerSpec: { Image: 'busybox' } };
    await callLeader('POST', '/services/create', {
      Name: `large${number}`,
      Labels,
      TaskTemplate,
      Mode: { Replicated: { Replicas: 0 } },
    });
  }

  const [running] = await waitFor('the flood container is running', async () => {
    const found = (await callLeader('GET', '/containers/json')) as { readonly Id: string }[];
    return found.length > 0 && found;
  });
  const AttachStdout = true;
  const exec = { AttachStdout, Cmd: ['sh', '-c', floodScript] };
  const { Id } = (await callLeader('POST', `/containers/${running?.Id}/exec`, exec)) as { readonly Id: string };
  const teardown = new AbortController();
  onTestFinished(() => teardown.abort());
  const remoteSocket = await swarm.remoteSocketOf(leader, other, teardown.signal);
  await swarm.limitBandwidth(LINK_MBIT);
  const floods = [
    drain(remoteSocket, 'POST', `/exec/${Id}/start`, { Detach: false, Tty: false }),
    drain(swarm.socketOf(other), 'GET', '/services/flood/logs?stdout=true&follow=true'),
  ];
  const startedAt = performance.now();
  const before = [await elections(leader), await elections(other)];
  await swarm.start(laggingManager);
  const isInstalled = async () =>
    (await readLogEntries(laggingManager)).some(({ msg }) => msg === 'snapshot installed');
  await waitFor('the snapshot is installed', isInstalled, 600_000);
  const seconds = (performance.now() - startedAt) / 1_000;
  const megabytes = floods.map(({ bytes }) => Math.round(bytes() / 1_000_000));
  for (const { close } of floods) close();
  console.log(
    `${SNAPSHOT_MB} MB over ${LINK_MBIT} Mbit/s in ${seconds.toFixed(1)} s, alongside ${megabytes.join(' and ')} MB of output; ` +
      'set SNAPSHOT_MB=500 LINK_MBIT=100 for the full test, which takes minutes',
  );
  for (const { bytes } of floods) expect(bytes()).toBeGreaterThan(1_000_000);
  // The restarted manager is not checked, because it may campaign until it hears from the leader.
  expect([await elections(leader), await elections(other)]).toEqual(before);
}, 900_000);
