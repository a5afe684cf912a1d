import { X509Certificate } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createRoot, type KeyedCertificate, readKeyFile } from '../../../src/ca/index.ts';
import { type SwarmSpec, swarmSpecSchema } from '../../../src/model/index.ts';
import { fieldsOf, goTypeInfo } from '../../../src/model/json/schema.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { runUntilStopped } from '../../support/engines.ts';
import { waitForReplicas } from '../../support/services.ts';

const HOUR_MS = 3_600_000;

interface Swarm {
  readonly Version: { readonly Index: number };
  readonly Spec: SwarmSpec;
  readonly TLSInfo: { readonly TrustRoot: string };
  readonly JoinTokens: { readonly Worker: string };
  readonly RootRotationInProgress: boolean;
}

let manager: Daemon;
let worker: Daemon;
let root: KeyedCertificate;
beforeAll(async () => {
  manager = await Daemon.start({ engine: 'embedded', configuration: { hostname: 'manager' } });
  worker = await Daemon.start({ engine: 'embedded', configuration: { hostname: 'worker' } });
  await importBusybox(manager);
  root = await createRoot(Date.now());
});
afterAll(async () => {
  await worker?.dispose();
  await manager?.dispose();
});

const docker = (line: string, ...extraArgs: string[]) => manager.dockerOk([...line.split(' '), ...extraArgs]);
const inspect = async () => (await apiCallOk(manager.socket, 'GET', '/swarm')) as Swarm;
const init = (body: object) =>
  manager.call('POST', '/swarm/init', { ListenAddr: manager.address, AdvertiseAddr: manager.address, ...body });
const update = async (spec: SwarmSpec) =>
  manager.call('POST', `/swarm/update?version=${(await inspect()).Version.Index}`, spec);
const swarmFile = (daemon: Daemon, name: string) => join(daemon.directory, 'state', 'swarm', name);

/** The requests that set the swarm spec. All but the first need an existing swarm. */
const requests = [
  { name: 'init', needsSwarm: false, send: (Spec: SwarmSpec) => init({ Spec }) },
  { name: 'update', needsSwarm: true, send: update },
  { name: 'force-new-cluster', needsSwarm: true, send: (Spec: SwarmSpec) => init({ Spec, ForceNewCluster: true }) },
];

const fullSpec = (): SwarmSpec => ({
  Labels: { team: 'storage' },
  Orchestration: { TaskHistoryRetentionLimit: 2 },
  Raft: { SnapshotInterval: 3, KeepOldSnapshots: 2, LogEntriesForSlowFollowers: 7 },
  Dispatcher: { HeartbeatPeriod: 20e9 },
  CAConfig: {
    NodeCertExpiry: 48 * HOUR_MS * 1e6,
    SigningCACert: root.certificate,
    SigningCAKey: root.privateKey,
    ForceRotate: 5,
  },
  EncryptionConfig: { AutoLockManagers: true },
});

/** Observes the effect of each field of `fullSpec`. */
const effects: Readonly<Record<string, () => Promise<void>>> = {
  Labels: async () => expect(await docker('info -f {{.Swarm.Cluster.Spec.Labels.team}}')).toBe('storage'),
  'CAConfig.SigningCACert CAConfig.SigningCAKey': async () =>
    expect((await nodeCertificate(worker)).verify(new X509Certificate(root.certificate).publicKey)).toBe(true),
  'CAConfig.NodeCertExpiry': async () => {
    const { validToDate } = await nodeCertificate(worker);
    // Certificates are valid for one more hour, to tolerate clock skew.
    expect(Math.round((validToDate.getTime() - Date.now()) / HOUR_MS)).toBe(49);
  },
  'CAConfig.ForceRotate': async () => {
    // Only a changed value rotates the root.
    const { Spec } = await inspect();
    await update(Spec);
    expect(await inspect()).toMatchObject({ RootRotationInProgress: false, TLSInfo: { TrustRoot: root.certificate } });
    await update({ ...Spec, CAConfig: { ...Spec.CAConfig, ForceRotate: 6 } });
    await expect.poll(async () => (await inspect()).TLSInfo.TrustRoot).not.toBe(root.certificate);
  },
  'Orchestration.TaskHistoryRetentionLimit': async () => {
    const flags = '-qd --no-resolve-image --constraint node.role==manager --name web';
    await docker(`service create ${flags} busybox`, ...runUntilStopped());
    const seen = new Set<string>();
    const tasks = async () => (await docker('service ps -q web')).split('\n');
    while (seen.size < 3) {
      await waitForReplicas(manager, 'web');
      await docker('service update -qd --force web');
      await expect.poll(async () => (await tasks()).some((id) => !seen.has(id))).toBe(true);
      for (const id of await tasks()) seen.add(id);
    }
    await expect.poll(tasks).toHaveLength(2);
  },
  'Raft.SnapshotInterval Raft.KeepOldSnapshots': async () => {
    const seen = new Set<string>();
    const snapshots = async () =>
      (await readdir(swarmFile(manager, 'log'))).filter((name) => name.startsWith('snapshot-'));
    for (let write = 0; seen.size < 5; write++) {
      expect(write, 'writes without enough snapshots').toBeLessThan(200);
      await docker(`node update --label-add write=${write} manager`);
      for (const name of await snapshots()) seen.add(name);
    }
    await expect.poll(snapshots).toHaveLength(3);
  },
  'Dispatcher.HeartbeatPeriod': async () => {
    const state = () => docker('node inspect -f {{.Status.State}} worker');
    await expect.poll(state).toBe('ready');
    process.kill(worker.pid, 'SIGSTOP');
    try {
      // With the default period, the node would be down after 3 s.
      await sleep(4_000);
      expect(await state()).toBe('ready');
    } finally {
      process.kill(worker.pid, 'SIGCONT');
    }
  },
  'EncryptionConfig.AutoLockManagers': async () => {
    const key = await docker('swarm unlock-key -q');
    await manager.stop();
    await manager.launch();
    expect(await docker('info -f {{.Swarm.LocalNodeState}}')).toBe('locked');
    await manager.dockerOk(['swarm', 'unlock'], { input: `${key}\n` });
  },
};

const rejected: ReadonlyArray<readonly [string, SwarmSpec, RegExp]> = [
  ['Name', { Name: 'other' }, /default/],
  ['Labels', { Labels: { 'ruche.eviction.pause': 'soon' } }, /ruche\.eviction\.pause/],
  ['Raft.ElectionTick', { Raft: { ElectionTick: 5 } }, /ElectionTick cannot be changed/],
  ['Raft.HeartbeatTick', { Raft: { HeartbeatTick: 2 } }, /HeartbeatTick cannot be changed/],
  ['CAConfig.ExternalCAs', { CAConfig: { ExternalCAs: [{ Protocol: 'cfssl', URL: 'http://ca' }] } }, /external CA/],
];

async function nodeCertificate(daemon: Daemon): Promise<X509Certificate> {
  const keys = await readKeyFile(swarmFile(daemon, 'node.key'));
  return new X509Certificate(keys?.identity?.certificate ?? expect.unreachable('the node has no certificate'));
}

test('covers every field of the swarm spec', () => {
  // test/sim/multi-manager.test.ts observes the first field. The second applies to services.
  const coveredElsewhere = ['Raft.LogEntriesForSlowFollowers', 'TaskDefaults.LogDriver'];
  const covered = [...Object.keys(effects).flatMap((key) => key.split(' ')), ...rejected.map(([field]) => field)];
  const fields = [...fieldsOf(goTypeInfo(swarmSpecSchema))].flatMap(([name, info]) =>
    info.properties === undefined ? name : Object.keys(info.properties).map((field) => `${name}.${field}`),
  );
  expect(new Set([...covered, ...coveredElsewhere])).toEqual(new Set(fields));
});

describe.each(requests)('$name', ({ needsSwarm, send }) => {
  beforeAll(async () => {
    await worker.clean();
    await manager.clean();
    if (needsSwarm) await manager.initSwarm();
  });

  test.each(rejected)('rejects an unusable %s', async (_field, spec, message) => {
    expect((await send(spec)).body).toEqual({ message: expect.stringMatching(message) });
  });

  test('accepts a spec with all other fields, and a worker joins through the first reachable address', async () => {
    expect((await send(fullSpec())).status).toBe(200);
    await expect.poll(async () => (await inspect()).TLSInfo.TrustRoot).toBe(root.certificate);
    const { Spec, JoinTokens } = await inspect();
    expect(Spec.Raft).toMatchObject(fullSpec().Raft ?? {});
    const RemoteAddrs = ['127.0.0.1:1', manager.address];
    const request = { ListenAddr: worker.address, RemoteAddrs, JoinToken: JoinTokens.Worker };
    await apiCallOk(worker.socket, 'POST', '/swarm/join', request);
  });

  test.each(Object.entries(effects))('applies %s', (_fields, observe) => observe());
});

test('force-new-cluster keeps the settings that it is not given, and applies --availability', async () => {
  const { Spec } = await inspect();
  const addresses = `--listen-addr ${manager.address} --advertise-addr ${manager.address}`;
  await docker(`swarm init --force-new-cluster ${addresses} --availability pause --task-history-limit 9`);
  expect((await inspect()).Spec).toEqual({ ...Spec, Orchestration: { TaskHistoryRetentionLimit: 9 } });
  expect(await docker('node inspect -f {{.Spec.Availability}} manager')).toBe('pause');
});

test.each(['--default-addr-pool 10.99.0.0/16', '--default-addr-pool-mask-length 26', '--data-path-port 7789'])(
  'force-new-cluster rejects %s',
  async (option) => {
    const { stderr } = await manager.docker([
      'swarm',
      'init',
      '--force-new-cluster',
      '--advertise-addr',
      manager.address,
      ...option.split(' '),
    ]);
    expect(stderr).toContain(`cannot change ${option.split(' ')[0]},`);
  },
);

test('a worker without managers reconnects only if the join request changes none of its settings', async () => {
  const token = await docker('swarm join-token -q worker');
  await manager.stop();
  const rejoin = async (...option: string[]) =>
    (await worker.docker(['swarm', 'join', '--token', token, ...option, manager.address])).stderr;
  await expect.poll(() => rejoin('--availability', 'drain')).toContain('omit --availability');
  for (const option of ['--listen-addr', '--advertise-addr', '--data-path-addr'])
    expect(await rejoin(option, '127.0.0.9')).toContain(`omit ${option}`);
  await manager.launch();
});
