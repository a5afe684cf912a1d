import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { apiCallOk } from '../../support/api-call.ts';
import { until } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

/**
 * What was promised is SNAPSHOT_MB=500 LINK_MBIT=100, which takes minutes. The smaller one is under way for as long as several elections take, and
 * whatever is in the way of a heartbeat is so for longer on a slower link.
 */
const SNAPSHOT_MB = Number(process.env.SNAPSHOT_MB ?? 16);
const LINK_MBIT = Number(process.env.LINK_MBIT ?? 25);
/** Each has labels of 1 MB, which stand in the template of its tasks, too. */
const SERVICES = SNAPSHOT_MB / 2;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`slow-${process.pid}`, { managers: 3, workers: 0 });
}, 120_000);
afterAll(() => swarm?.down(), 60_000);

interface Note {
  readonly msg: string;
  readonly role?: string;
}

async function notesOf(host: string): Promise<readonly Note[]> {
  const lines = (await readFile(swarm.logOf(host), 'utf8')).split('\n').filter((line) => line.startsWith('{'));
  return lines.map((line) => JSON.parse(line) as Note);
}

const elections = async (host: string) => (await notesOf(host)).filter(({ msg }) => msg === 'leadership changed');

/** Reads a stream of the API for as long as it lasts; tells how much came so far. */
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
  return { bytes: () => bytes, end: () => call.destroy() };
}

test('a manager gets a large snapshot over a slow link that output floods, and nobody stands for an election', async () => {
  const leader = await swarm.leader();
  const [late = '', other = ''] = swarm.managers.filter((host) => host !== leader);
  const ask = (method: string, path: string, body?: unknown) => apiCallOk(swarm.socketOf(leader), method, path, body);
  // Twice what the link carries.
  const writing = `while :; do head -c ${LINK_MBIT * 12_500} /dev/zero | tr '\\0' x; echo; sleep 0.05; done`;
  const ContainerSpec = { Image: 'busybox', Command: ['sh', '-c', writing] };
  const Placement = { Constraints: [`node.hostname==${leader}`] };
  await ask('POST', '/services/create', { Name: 'flood', TaskTemplate: { ContainerSpec, Placement } });

  await swarm.kill(late);
  const { Version, Spec } = (await ask('GET', '/swarm')) as { Version: { Index: number }; Spec: object };
  // The log alone would not do for one that was away.
  const Raft = { SnapshotInterval: Math.ceil(SERVICES / 4), LogEntriesForSlowFollowers: 0 };
  await ask('POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Raft });
  for (let number = 0; number < SERVICES; number++) {
    const Labels = { large: String(number).padEnd(1_000_000, 'x') };
    const TaskTemplate = { ContainerSpec: { Image: 'busybox' } };
    await ask('POST', '/services/create', {
      Name: `large${number}`,
      Labels,
      TaskTemplate,
      Mode: { Replicated: { Replicas: 0 } },
    });
  }

  const [running] = await until('the flood is there', async () => {
    const found = (await ask('GET', '/containers/json')) as { readonly Id: string }[];
    return found.length > 0 && found;
  });
  const AttachStdout = true;
  const exec = { AttachStdout, Cmd: ['sh', '-c', writing] };
  const { Id } = (await ask('POST', `/containers/${running?.Id}/exec`, exec)) as { readonly Id: string };
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  const fromAfar = await swarm.remoteSocketOf(leader, other, ended.signal);
  await swarm.limitLinks(LINK_MBIT);
  const floods = [
    drain(fromAfar, 'POST', `/exec/${Id}/start`, { Detach: false, Tty: false }),
    drain(swarm.socketOf(other), 'GET', '/services/flood/logs?stdout=true&follow=true'),
  ];
  const begunAt = performance.now();
  const before = [await elections(leader), await elections(other)];
  await swarm.start(late);
  const isInstalled = async () => (await notesOf(late)).some(({ msg }) => msg === 'snapshot installed');
  await until('the snapshot is there', isInstalled, 600_000);
  const seconds = (performance.now() - begunAt) / 1_000;
  const megabytes = floods.map(({ bytes }) => Math.round(bytes() / 1_000_000));
  for (const { end } of floods) end();
  console.log(
    `${SNAPSHOT_MB} MB over ${LINK_MBIT} Mbit/s in ${seconds.toFixed(1)} s, beside ${megabytes.join(' and ')} MB of output; ` +
      'SNAPSHOT_MB=500 LINK_MBIT=100 is the full one, which takes minutes',
  );
  for (const { bytes } of floods) expect(bytes()).toBeGreaterThan(1_000_000);
  // The one that was away may look for a leader until it hears of this one.
  expect([await elections(leader), await elections(other)]).toEqual(before);
}, 900_000);
