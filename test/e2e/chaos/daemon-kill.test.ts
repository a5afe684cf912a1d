import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Bed, type EngineKind, makeBed } from '../../support/engines.ts';
import { startService, untilRunning } from '../../support/services.ts';

/** Two hundred together, most of them where the engine dies with the daemon. One takes nearly a second of a processor. */
const KILLS: Readonly<Record<EngineKind, number>> = {
  embedded: Number(process.env.KILLS ?? 180),
  docker: Number(process.env.KILLS ?? 20),
};
/** After one kill of so many, one more meets the start: the log is being read and cut, containers are being found again. */
const IN_START_EVERY = 8;
const WRITERS = 4;
const RETRY_MS = 25;
/** What is looked at after each kill: older services are removed again, so that the last kill costs what the first did. */
const KEPT = 60;
/** Tasks that end by themselves while the daemon is killed again and again; each with a code of its own. */
const ENDINGS = 12;
/** Entries from one snapshot to the next: so few that kills also meet snapshots being written and segments being removed. */
const SNAPSHOT_INTERVAL = 300;

interface Acknowledged {
  readonly name: string;
  readonly id: string;
  /** The last label value whose update was answered with success, and the last that was sent. */
  label: number;
  sent: number;
}

describe.each<EngineKind>(['embedded', 'docker'])('kill -9 of the daemon on the %s engine', (engine) => {
  let bed: Bed;
  beforeAll(async () => {
    bed = await makeBed(engine);
  });
  afterAll(() => bed?.dispose());

  test('loses no acknowledged write, no container and no exit code', async () => {
    const { daemon } = bed;
    const random = new SeededRandom(Number(process.env.SEED ?? Date.now() % 100_000));
    await daemon.initSwarm();
    await daemon.dockerOk(['swarm', 'update', '--snapshot-interval', String(SNAPSHOT_INTERVAL)]);
    await startService(daemon, 'steady', { replicas: 2 });
    const steady = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
    const acknowledged: Acknowledged[] = [];
    const removed = new Set<string>();
    let endings = 0;
    let startMs = 0;
    for (let kill = 0; kill < KILLS[engine]; kill++) {
      if (kill >= (endings * KILLS[engine]) / ENDINGS) await createEnding(daemon, endings++, random);
      await killUnderLoad(daemon, acknowledged, { kill }, async (written) => {
        // So that there is something to lose, also on a busy machine.
        await written;
        await sleep(random.below(120));
      });
      if (kill % IN_START_EVERY === 1) {
        const starting = await daemon.spawn();
        // It loads its program in the first third.
        await killUnderLoad(daemon, acknowledged, { kill, isStarting: true }, () =>
          sleep((startMs * (30 + random.below(80))) / 100),
        );
        expect(starting.signalCode, daemon.output.slice(-2_000)).toBe('SIGKILL');
      }
      const launchedAt = performance.now();
      await daemon.launch();
      startMs = performance.now() - launchedAt;
      await verify(daemon, acknowledged, removed);
      for (const { id } of acknowledged.splice(0, Math.max(0, acknowledged.length - KEPT))) {
        expect((await daemon.call('DELETE', `/services/${id}`)).status).toBe(200);
        removed.add(id);
      }
    }
    expect(acknowledged.length + removed.size).toBeGreaterThanOrEqual(KILLS[engine]);
    await untilRunning(daemon, 'steady', 2);
    const name = 'label=com.docker.swarm.service.name=steady';
    const now = await daemon.dockerOk(['ps', '-q', '--no-trunc', '--filter', name]);
    expect(now.split('\n').sort()).toEqual(steady.split('\n').sort());
    for (let i = 0; i < endings; i++) await verifyEnding(daemon, i);
  }, 1_800_000);
});

/** Clients call until `moment` resolves, which is given the first answer to a write. */
async function killUnderLoad(
  daemon: Daemon,
  acknowledged: Acknowledged[],
  { kill, isStarting = false }: { readonly kill: number; readonly isStarting?: boolean },
  moment: (written: Promise<void>) => Promise<void>,
): Promise<void> {
  const name = isStarting ? `${kill}-start` : `${kill}`;
  const load = new AbortController();
  const first = Promise.withResolvers<void>();
  const note = (entry: Acknowledged): void => {
    acknowledged.push(entry);
    first.resolve();
  };
  const writers = Promise.all(
    Array.from({ length: WRITERS }, (_, i) => write(daemon, note, `${name}-${i}`, { signal: load.signal, isStarting })),
  );
  // A writer that finds something wrong ends the test.
  await Promise.race([moment(first.promise), writers])
    .then(() => daemon.kill())
    .finally(() => load.abort());
  await writers;
}

/** Creates services and updates their labels, as soon as the daemon answers and until it dies. */
async function write(
  daemon: Daemon,
  note: (entry: Acknowledged) => void,
  name: string,
  { signal, isStarting }: { readonly signal: AbortSignal; readonly isStarting: boolean },
): Promise<void> {
  for (let i = 0; !signal.aborted; i++) {
    const spec = (label: number) => ({
      Name: `w-${name}-${i}`,
      Labels: { at: String(label) },
      TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
      Mode: { Replicated: { Replicas: 0 } },
    });
    const created = await daemon.call('POST', '/services/create', spec(0)).catch(() => undefined);
    // One that is starting may say so.
    if (created === undefined || (created.status === 503 && isStarting)) {
      await sleep(RETRY_MS);
      continue;
    }
    expect(created.status, JSON.stringify(created.body)).toBe(201);
    const { ID: id } = created.body as { ID: string };
    const entry: Acknowledged = { name: spec(0).Name, id, label: 0, sent: 0 };
    note(entry);
    for (let label = 1; label <= 3 && !signal.aborted; label++) {
      const read = await daemon.get(`/services/${id}`).catch(() => undefined);
      if (read === undefined) return;
      const { Version } = read.body as { Version: { Index: number } };
      entry.sent = label;
      const updated = await daemon
        .call('POST', `/services/${id}/update?version=${Version.Index}`, spec(label))
        .catch(() => undefined);
      if (updated === undefined) return;
      expect(updated.status, JSON.stringify(updated.body)).toBe(200);
      entry.label = label;
    }
  }
}

async function verify(
  daemon: Daemon,
  acknowledged: readonly Acknowledged[],
  removed: ReadonlySet<string>,
): Promise<void> {
  const services = await until('the manager is back', async () => {
    const { status, body } = await daemon.get('/services');
    return status === 200 && (body as Array<{ ID: string; Spec: { Name: string; Labels: { at?: string } } }>);
  });
  const found = new Map(services.map((service) => [service.ID, service.Spec]));
  expect(services.filter(({ ID }) => removed.has(ID))).toEqual([]);
  for (const { id, name, label, sent } of acknowledged) {
    const spec = found.get(id);
    expect(spec?.Name, `acknowledged service ${name}`).toBe(name);
    expect(Number(spec?.Labels.at), `label of ${name}`).toBeGreaterThanOrEqual(label);
    expect(Number(spec?.Labels.at), `label of ${name}`).toBeLessThanOrEqual(sent);
  }
}

const endingCode = (i: number) => 30 + i;

/** A task that runs once, writes a line and ends with its own code at some moment of the next seconds. */
async function createEnding(daemon: Daemon, i: number, random: SeededRandom): Promise<void> {
  const script = `sleep ${(0.2 + random.below(4000) / 1000).toFixed(2)}; echo last words ${i}; exit ${endingCode(i)}`;
  const flags = ['--detach', '--restart-condition', 'none', '--name', `ending-${i}`];
  await daemon.dockerOk(['service', 'create', '-q', ...flags, 'busybox', 'sh', '-c', script]);
}

async function verifyEnding(daemon: Daemon, i: number): Promise<void> {
  const filters = encodeURIComponent(JSON.stringify({ service: [`ending-${i}`] }));
  type Ended = { Status: { State: string; Err?: string; ContainerStatus?: { ExitCode?: number } } };
  const tasks = await until(`ending-${i} has ended`, async () => {
    const listed = (await daemon.get(`/tasks?filters=${filters}`)).body as Ended[];
    return listed.every((task) => ['failed', 'complete', 'rejected'].includes(task.Status.State)) && listed;
  });
  expect(tasks).toHaveLength(1);
  expect(tasks[0]?.Status).toMatchObject({
    State: 'failed',
    Err: `task: non-zero exit (${endingCode(i)})`,
    ContainerStatus: { ExitCode: endingCode(i) },
  });
  expect(await daemon.dockerOk(['service', 'logs', '--raw', `ending-${i}`])).toBe(`last words ${i}`);
}
