import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture, type EngineKind } from '../../support/engines.ts';
import { startService, waitForReplicas } from '../../support/services.ts';
import { repetitions } from '../../support/tier.ts';

/**
 * A soak run makes 200 kills in total, mostly with the embedded engine, which dies with the daemon. Each kill costs
 * almost a second of CPU time.
 */
const KILLS: Readonly<Record<EngineKind, number>> = {
  embedded: Number(process.env.KILLS ?? repetitions(180)),
  docker: Number(process.env.KILLS ?? Math.max(4, repetitions(20))),
};
/**
 * After every Nth kill, the daemon is also killed during startup, while it recovers the Raft log and its containers.
 */
const STARTUP_KILL_INTERVAL = 8;
const WRITERS = 4;
const RETRY_MS = 25;
/**
 * The number of services to verify after each kill. Older ones are removed, so that every iteration takes the same
 * time.
 */
const RETAINED_SERVICES = 60;
/** The number of tasks that exit on their own during the kills, each with a distinct exit code. */
const EXITING_TASKS = 12;
/** Entries between snapshots. The value is low so that kills also interrupt snapshot writes and segment removals. */
const SNAPSHOT_INTERVAL = 300;

interface Acknowledged {
  readonly name: string;
  readonly id: string;
  /** `label` is the last acknowledged label value, and `sent` is the last value that was sent. */
  label: number;
  sent: number;
}

describe.each<EngineKind>(['embedded', 'docker'])('kill -9 of the daemon on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  beforeAll(async () => {
    fixture = await createDaemonFixture(engine);
  });
  afterAll(() => fixture?.dispose());

  test('loses no acknowledged write, no container and no exit code', async () => {
    const { daemon } = fixture;
    const random = new SeededRandom(Number(process.env.SEED ?? Date.now() % 100_000));
    await daemon.initSwarm();
    await daemon.dockerOk(['swarm', 'update', '--snapshot-interval', String(SNAPSHOT_INTERVAL)]);
    await startService(daemon, 'steady', { replicas: 2 });
    const steady = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
    const acknowledged: Acknowledged[] = [];
    const removed = new Set<string>();
    let exitingTasks = 0;
    let startMs = 0;
    for (let kill = 0; kill < KILLS[engine]; kill++) {
      if (kill >= (exitingTasks * KILLS[engine]) / EXITING_TASKS)
        await createExitingTask(daemon, exitingTasks++, random);
      await killUnderLoad(daemon, acknowledged, { kill }, async (written) => {
        // Wait for an acknowledged write, so that there is data to lose even on a busy host.
        await written;
        await sleep(random.below(120));
      });
      if (kill % STARTUP_KILL_INTERVAL === 1) {
        const starting = await daemon.spawn();
        // Skip the first third of the startup time, in which the daemon only loads its code.
        await killUnderLoad(daemon, acknowledged, { kill, isStarting: true }, () =>
          sleep((startMs * (30 + random.below(80))) / 100),
        );
        expect(starting.signalCode, daemon.output.slice(-2_000)).toBe('SIGKILL');
      }
      const launchedAt = performance.now();
      await daemon.launch();
      startMs = performance.now() - launchedAt;
      await verify(daemon, acknowledged, removed);
      for (const { id } of acknowledged.splice(0, Math.max(0, acknowledged.length - RETAINED_SERVICES))) {
        expect((await daemon.call('DELETE', `/services/${id}`)).status).toBe(200);
        removed.add(id);
      }
    }
    expect(acknowledged.length + removed.size).toBeGreaterThanOrEqual(KILLS[engine]);
    await waitForReplicas(daemon, 'steady', 2);
    const name = 'label=com.docker.swarm.service.name=steady';
    const now = await daemon.dockerOk(['ps', '-q', '--no-trunc', '--filter', name]);
    expect(now.split('\n').sort()).toEqual(steady.split('\n').sort());
    for (let i = 0; i < exitingTasks; i++) await verifyExitingTask(daemon, i);
  }, 1_800_000);
});

/**
 * Runs writers against the daemon and kills it when `waitForKillTime` resolves. That callback receives a promise for
 * the first acknowledged write.
 */
async function killUnderLoad(
  daemon: Daemon,
  acknowledged: Acknowledged[],
  { kill, isStarting = false }: { readonly kill: number; readonly isStarting?: boolean },
  waitForKillTime: (written: Promise<void>) => Promise<void>,
): Promise<void> {
  const name = isStarting ? `${kill}-start` : `${kill}`;
  const load = new AbortController();
  const first = Promise.withResolvers<void>();
  const onAcknowledged = (entry: Acknowledged): void => {
    acknowledged.push(entry);
    first.resolve();
  };
  const writers = Promise.all(
    Array.from({ length: WRITERS }, (_, i) =>
      runWriter(daemon, onAcknowledged, `${name}-${i}`, { signal: load.signal, isStarting }),
    ),
  );
  // A failed assertion in a writer fails the test immediately.
  await Promise.race([waitForKillTime(first.promise), writers])
    .then(() => daemon.kill())
    .finally(() => load.abort());
  await writers;
}

/** Creates services and updates their labels from the time the daemon responds until it dies. */
async function runWriter(
  daemon: Daemon,
  onAcknowledged: (entry: Acknowledged) => void,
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
    // A daemon that is still starting may return 503.
    if (created === undefined || (created.status === 503 && isStarting)) {
      await sleep(RETRY_MS);
      continue;
    }
    expect(created.status, JSON.stringify(created.body)).toBe(201);
    const { ID: id } = created.body as { ID: string };
    const entry: Acknowledged = { name: spec(0).Name, id, label: 0, sent: 0 };
    onAcknowledged(entry);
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
  const services = await waitFor('the manager is back', async () => {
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

const exitCodeFor = (i: number) => 30 + i;

/**
 * Creates a task that runs once, prints a line, and exits with a distinct code at a random time in the next few
 * seconds.
 */
async function createExitingTask(daemon: Daemon, i: number, random: SeededRandom): Promise<void> {
  const script = `sleep ${(0.2 + random.below(4000) / 1000).toFixed(2)}; echo last words ${i}; exit ${exitCodeFor(i)}`;
  const flags = ['--detach', '--restart-condition', 'none', '--name', `ending-${i}`];
  await daemon.dockerOk(['service', 'create', '-q', ...flags, 'busybox', 'sh', '-c', script]);
}

async function verifyExitingTask(daemon: Daemon, i: number): Promise<void> {
  const filters = encodeURIComponent(JSON.stringify({ service: [`ending-${i}`] }));
  type ExitedTask = { Status: { State: string; Err?: string; ContainerStatus?: { ExitCode?: number } } };
  const tasks = await waitFor(`ending-${i} has exited`, async () => {
    const listed = (await daemon.get(`/tasks?filters=${filters}`)).body as ExitedTask[];
    return listed.every((task) => ['failed', 'complete', 'rejected'].includes(task.Status.State)) && listed;
  });
  expect(tasks).toHaveLength(1);
  expect(tasks[0]?.Status).toMatchObject({
    State: 'failed',
    Err: `task: non-zero exit (${exitCodeFor(i)})`,
    ContainerStatus: { ExitCode: exitCodeFor(i) },
  });
  expect(await daemon.dockerOk(['service', 'logs', '--raw', `ending-${i}`])).toBe(`last words ${i}`);
}
