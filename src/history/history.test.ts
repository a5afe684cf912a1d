// @slow

import { appendFile, mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { job, seconds, toImage, toReplicas, web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import { runInSlices } from '../api/v1/slices.ts';
import type { HistoryRecord } from '../contract/index.ts';
import {
  type ContainerId,
  interruptionMessages,
  type NodeId,
  type ServiceId,
  type ServiceSpec,
  type TaskStatus,
} from '../model/index.ts';
import type { Commit } from '../store/index.ts';
import { HistoryArchive, MAX_AGE_MS } from './archive.ts';
import { CHECKPOINT_MS, History, type HistoryOptions, LOG_COPY_DELAY_MS, WRITE_DELAY_MS } from './history.ts';
import { type Excerpt, type IndexRange, uncovered } from './peers.ts';
import { groupOfKind, groups } from './shares.ts';
import { lastIndexOf, mergeRecords, mostRecent } from './timeline.ts';

const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

async function recordsOf(history: History): Promise<HistoryRecord[]> {
  return (await Array.fromAsync(history.read(groups))).flat();
}

async function entriesOf(history: History, kind?: string) {
  await nextTurn();
  const merged = await runInSlices(mergeRecords(await recordsOf(history)), new AbortController().signal);
  return mostRecent(merged, 1_000).filter(({ Kind }) => kind === undefined || Kind === kind);
}

const linesOf = async (history: History, kind?: string) =>
  (await entriesOf(history, kind)).map(({ Action, Message }) => `${Action}: ${Message}`);

async function excerptOf(history: History, { After, Through }: IndexRange): Promise<Excerpt> {
  const { coverage } = history;
  const records = (await recordsOf(history)).filter((record) => lastIndexOf(record) > After && record.Index <= Through);
  return { coverage, records };
}

/** A cluster with one node, whose managers record its commits. Their timers run only when a test advances `clock`. */
async function setUp() {
  const root = await mkdtemp(join(tmpdir(), 'ruche-history-'));
  const world = new World();
  const clock = new ManualClock();
  const opened: History[] = [];
  onTestFinished(async () => {
    for (const history of opened) await history.close();
    await rm(root, { recursive: true });
  });
  /** @param replay The commits that the Raft log replays during startup. */
  async function startManager(name: string, options: Partial<HistoryOptions> = {}, replay: readonly Commit[] = []) {
    const history = await History.open({
      nodeId: name as NodeId,
      directory: join(root, name),
      clock,
      log: { warn: () => undefined },
      replaceFile: writeFile,
      readTail: async (task) => [`log of ${task.ID}`],
      fetchExcerpt: () => Promise.reject(new Error('unreachable')),
      ...options,
    });
    opened.push(history);
    for (const commit of replay) history.record(commit, world.view);
    const disconnect = world.store.onCommit((commit) => history.record(commit, world.view));
    history.start({ view: () => world.view, readBarrier: async () => undefined });
    return Object.assign(history, { disconnect });
  }
  const node = world.addNode();
  const ManagerStatus = { Reachability: 'reachable', Addr: '192.0.2.1:2377' } as const;
  world.changeNode(node.ID, (stored) => ({ ...stored, ManagerStatus }));
  const create = (spec: ServiceSpec) => {
    const { ID } = world.createService(spec);
    world.run(10);
    return ID;
  };
  /** Ends all running tasks of a service in one commit, and waits for their replacements. */
  const crash = (id: ServiceId, ExitCode = 1, status: Partial<TaskStatus> = {}) => {
    const tasks = world.running(id);
    expect(tasks).not.toEqual([]);
    const ContainerStatus = { ContainerID: 'c' as ContainerId, ExitCode };
    const ended = {
      State: 'failed',
      Err: `task: non-zero exit (${ExitCode})`,
      ErrReason: 'exit',
      ContainerStatus,
      ...status,
    } as const;
    const changes = tasks.map(
      (task) => ({ kind: 'put', table: 'task', object: { ...task, Status: { ...task.Status, ...ended } } }) as const,
    );
    world.apply([{ preconditions: [], changes }]);
    world.run(10);
    return tasks[0]?.ID;
  };
  /** Advances the managers' timers until a check passes. */
  const eventually = (stepMs: number, check: () => unknown) =>
    vi.waitFor(
      async () => {
        clock.advance(stepMs);
        await check();
      },
      { timeout: 20_000, interval: 5 },
    );
  return { root, world, clock, node, startManager, create, crash, eventually };
}

describe('entries', () => {
  test('a failure keeps its details and its log after the task is gone and the manager has restarted', async () => {
    const { world, startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const id = create(web(1));
    const TaskID = crash(id, 3) ?? '';
    await nextTurn();
    for (const version of [2, 3, 4, 5, 6]) {
      world.updateService(id, toImage(`web:${version}`));
      world.run(30);
    }
    expect(world.view.get('task', TaskID)).toBeUndefined();
    await history.close();
    expect(await entriesOf(await startManager('a'), 'failure')).toMatchObject([
      {
        Service: 'web',
        Nodes: ['host1'],
        Image: 'web:1',
        ExitCode: 3,
        Message: 'task: non-zero exit (3)',
        Logs: [{ TaskID, Lines: [`log of ${TaskID}`] }],
      },
    ]);
  });

  test('deployments and scaling name what changed, but quote no values', async () => {
    const { world, startManager, create } = await setUp();
    const history = await startManager('a');
    const id = create(web(1));
    const withPassword = (spec: ServiceSpec) => ({
      ...spec,
      TaskTemplate: { ContainerSpec: { Image: 'web:2', Env: ['PASSWORD=confidential'] } },
    });
    const steps = [
      () => world.updateService(id, toReplicas(2)),
      () => world.updateService(id, withPassword),
      () => world.rollBackService(id),
      () => world.removeService(id),
    ];
    for (const step of steps) {
      step();
      world.run(60);
    }
    expect(await linesOf(history)).toEqual([
      'created: with the image web:1',
      'scaled: from 1 to 2 replicas',
      'updated: image web:1 -> web:2; changed Env',
      'completed: update completed',
      'rollback: manually requested rollback; image web:2 -> web:1; changed Env',
      'rolled-back: rollback completed',
      'removed: the service was removed',
    ]);
  });

  test('a node that goes down explains its lost tasks, and its conditions do not end with that', async () => {
    const { world, node, startManager, create } = await setUp();
    create(web(2));
    const history = await startManager('a');
    const report = (Internal: object) =>
      world.changeNode(node.ID, (stored) => ({ ...stored, Description: { ...stored.Description, Internal } }));
    report({ Conditions: [{ Type: 'disk-stalled', Message: 'a write hangs' }] });
    world.setState(node.ID, 'down');
    world.run(120);
    world.setState(node.ID, 'ready');
    report({});
    world.setAvailability(node.ID, 'drain');
    const entries = await entriesOf(history);
    expect(entries.map(({ Action, Count }) => `${Action} ${Count}`)).toEqual([
      'impaired 1',
      'down 1',
      'lost 2',
      'ready 1',
      'recovered 1',
      'drain 1',
    ]);
  });

  test('the exit code 0 is a failure only for a service that must keep running', async () => {
    const { startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const once = web(1, { Name: 'once', TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } });
    for (const spec of [job(1, 1, { Name: 'job' }), once, web(1)]) crash(create(spec), 0, { State: 'complete' });
    expect(await entriesOf(history, 'failure')).toMatchObject([{ Service: 'web', Action: 'exited', ExitCode: 0 }]);
  });

  test('a container that could not start has no exit code, and the log driver none has no log', async () => {
    const { startManager, create, crash } = await setUp();
    const history = await startManager('a');
    crash(create(web(1)), 0, { Err: 'exec: "/app": no such file or directory', ErrReason: 'other' });
    crash(create(web(1, { Name: 'silent', TaskTemplate: { LogDriver: { Name: 'none' } } })));
    const entries = await entriesOf(history, 'failure');
    expect(entries.map(({ ExitCode, Logs }) => [ExitCode, Logs?.[0]?.Error])).toEqual([
      [undefined, undefined],
      [1, 'the service uses the log driver none'],
    ]);
  });

  test('a task that a reboot has killed says so, and does not count as a crash with the same exit code', async () => {
    const { startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const id = create(web(1));
    crash(id, 255);
    crash(id, 255, { Message: interruptionMessages.reboot, Reason: 'host-restarted' });
    expect(await linesOf(history, 'failure')).toEqual([
      'failed: task: non-zero exit (255)',
      'failed: task: non-zero exit (255), because the host restarted',
    ]);
  });

  test('the password in the error of an older node is not stored', async () => {
    const { startManager, create, crash } = await setUp();
    const history = await startManager('a');
    crash(create(web(1)), 0, { Err: 'data: username=u,password=confidential: no such device' });
    expect(await linesOf(history, 'failure')).toEqual(['failed: data: username=u,password=***: no such device']);
    expect(JSON.stringify(await recordsOf(history))).not.toContain('confidential');
  });

  test('errors and log lines are bounded and cannot control a terminal', async () => {
    const { startManager, create, crash } = await setUp();
    const hostile = `\x1b]0;title\x07\u202e${'x'.repeat(10_000)}`;
    const history = await startManager('a', { readTail: async () => Array.from({ length: 100 }, () => hostile) });
    crash(create(web(1)), 1, { Err: hostile });
    const [entry] = await entriesOf(history, 'failure');
    const texts = [entry?.Message, ...(entry?.Logs?.[0]?.Lines ?? [])];
    expect(texts).toHaveLength(21);
    expect(texts.join('')).not.toMatch(/[\p{Cc}\u202e]/u);
    expect(JSON.stringify(entry).length).toBeLessThan(10_000);
  });
});

describe('crash loops', () => {
  const looping = (replicas: number) => web(replicas, { TaskTemplate: { RestartPolicy: { Delay: seconds(1) } } });

  test('a loop is one entry with an exact count, and few of its failures are stored', async () => {
    const { world, startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const id = create(looping(2));
    for (let round = 0; round < 70; round++) crash(id);
    const [entry, ...others] = await entriesOf(history, 'failure');
    expect([entry?.Count, entry?.Logs?.length, others]).toEqual([140, 2, []]);
    expect((await recordsOf(history)).length).toBeLessThan(15);

    crash(id, 137);
    world.run(3_600);
    crash(id);
    expect((await entriesOf(history, 'failure')).map(({ Count }) => Count)).toEqual([140, 2, 2]);
  });

  test('a container that varies its exit code gets few entries', async () => {
    const { startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const id = create(looping(1));
    for (let code = 1; code <= 30; code++) crash(id, code);
    expect((await entriesOf(history, 'failure')).map(({ Count }) => Count)).toEqual([1, 1, 1, 1, 1, 25]);
  });

  test('the replay after a crash of the manager neither loses nor repeats anything', async () => {
    const { root, world, startManager, create, crash } = await setUp();
    await (await startManager('a')).close();
    const timers = new ManualClock();
    const first = await startManager('a', { clock: timers });
    const replay: Commit[] = [];
    world.store.onCommit((commit) => replay.push(commit));
    const id = create(looping(1));
    for (let round = 0; round < 10; round++) crash(id);
    const expected = await entriesOf(first);
    timers.advance(WRITE_DELAY_MS);
    await vi.waitFor(async () => expect(await readdir(join(root, 'a', 'failures'))).toHaveLength(1), 20_000);
    first.disconnect();
    await appendFile(join(root, 'a', 'failures', '00000001.jsonl'), '{"ID":"cut off');

    const second = await startManager('a', {}, replay);
    expect(await entriesOf(second)).toEqual(expected);
    expect(expected.at(-1)?.Count).toBe(10);
    expect(second.coverage.Gaps).toEqual(first.coverage.Gaps);
  });
});

describe('logs', () => {
  test('a log is read again until its node responds', async () => {
    const { startManager, create, crash, eventually } = await setUp();
    const readTail = vi.fn().mockRejectedValueOnce(new Error('unreachable')).mockResolvedValue(['late']);
    const history = await startManager('a', { readTail });
    crash(create(web(1)));
    await eventually(100, async () =>
      expect((await entriesOf(history, 'failure'))[0]?.Logs?.[0]?.Lines).toEqual(['late']),
    );
  });

  test('the log of a removed task is not reported as empty, and it is copied from a manager that has it', async () => {
    const { world, startManager, create, crash, eventually } = await setUp();
    const timely = await startManager('a');
    const late = await startManager('b', {
      readTail: async () => [],
      fetchExcerpt: (_, range) => excerptOf(timely, range),
    });
    const id = create(web(1));
    const taskId = crash(id);
    world.removeService(id);
    world.run(30);
    const logs = async () => (await entriesOf(late, 'failure'))[0]?.Logs;
    expect(await logs()).toMatchObject([{ Error: 'the task was removed before its log could be read' }]);
    await eventually(LOG_COPY_DELAY_MS, async () =>
      expect(await logs()).toMatchObject([{ Lines: [`log of ${taskId}`] }]),
    );
  });
});

describe('gaps', () => {
  test('a manager copies what it has missed, and keeps the part that no manager has as a gap', async () => {
    const { world, startManager, create, crash, eventually } = await setUp();
    const unrecorded = world.view.index;
    const old = await startManager('a');
    const id = create(web(1));
    for (let round = 0; round < 6; round++) crash(id);
    let isReachable = false;
    const fetchExcerpt = vi.fn(async (_node: unknown, range: IndexRange) => {
      if (!isReachable) throw new Error('unreachable');
      return excerptOf(old, range);
    });
    const promoted = await startManager('b', { fetchExcerpt });
    expect(promoted.coverage.Gaps).toMatchObject([{ After: 0, Through: world.view.index }]);
    await eventually(1_000, () => expect(fetchExcerpt).toHaveBeenCalled());
    isReachable = true;
    await eventually(1_000, () => expect(promoted.coverage.Gaps).toMatchObject([{ After: 0, Through: unrecorded }]));
    crash(id);
    await nextTurn();
    await promoted.close();
    const restarted = await startManager('b');
    expect(await linesOf(restarted)).toEqual(await linesOf(old));
    expect(await entriesOf(restarted, 'failure')).toMatchObject([{ Count: 7 }]);
    expect(restarted.coverage.Gaps).toMatchObject([{ After: 0, Through: unrecorded }]);
  });

  test('another manager covers neither its own gaps nor what it has not applied', () => {
    const gap = (After: number, Through: number) => ({ After, Through, From: `t${After}`, Until: `t${Through}` });
    const coverage = { Index: 40, Time: 't40', Gaps: [gap(0, 5), gap(8, 12), gap(20, 25)], Discarded: {} };
    expect(uncovered(gap(10, 50), coverage)).toEqual([gap(10, 12), gap(20, 25), gap(40, 50)]);
    expect(uncovered(gap(12, 20), coverage)).toEqual([]);
  });

  test('a damaged coverage file makes everything so far a gap', async () => {
    const { root, world, startManager, create } = await setUp();
    const history = await startManager('a');
    create(web(1));
    await history.close();
    await writeFile(join(root, 'a', 'coverage.json'), '{"Index":');
    expect((await startManager('a')).coverage.Gaps).toMatchObject([{ After: 0, Through: world.view.index }]);
  });
});

describe('limits', () => {
  const retention = { segmentBytes: 2_000, segments: 3 };

  test('failures displace only failures, and the history notes how far', async () => {
    const { world, startManager, create, crash } = await setUp();
    const history = await startManager('a', { retention });
    const id = create(web(1));
    for (let round = 0; round < 30; round++) {
      crash(id);
      world.run(3_600);
    }
    await history.close();
    const restarted = await startManager('a', { retention });
    const failures = await entriesOf(restarted, 'failure');
    expect(failures.length).toBeLessThan(20);
    expect(await linesOf(restarted, 'deployment')).toEqual(['created: with the image web:1']);
    const { 'failures/': discarded = '', ...others } = restarted.coverage.Discarded;
    expect([Date.parse(failures[0]?.Time ?? '') - Date.parse(discarded), others]).toEqual([3_610_000, {}]);
  });

  /** Returns an archive of four small segments, and a function that appends the records of a stack or node. */
  async function openArchive(Kind: HistoryRecord['Kind']) {
    const { root } = await setUp();
    const options = { directory: root, replaceFile: writeFile, retention: { segmentBytes: 1_000, segments: 4 } };
    const archive = new HistoryArchive(options);
    const group = groupOfKind[Kind];
    let Index = 0;
    const append = async (owner: string, count: number) => {
      for (let added = 0; added < count; added++) {
        const Time = new Date(++Index).toISOString();
        const subject = group === 'nodes' ? { Nodes: [owner] } : { Stack: owner };
        const details = { Kind, Action: 'x', Severity: 'info', Message: owner, Count: 1 } as const;
        await archive.append(group, [{ ID: String(Index), Index, Time, ...details, ...subject }]);
      }
    };
    const count = async (owner: string, batches = archive.read(group)) =>
      (await Array.fromAsync(batches)).flat().filter(({ Message }) => Message === owner).length;
    return { archive, group, append, count, directory: join(root, group) };
  }

  test.each(['failure', 'deployment', 'node'] as const)(
    'a flood of the kind %s displaces only its own entries',
    async (kind) => {
      const { archive, group, append, count, directory } = await openArchive(kind);
      // These fill more than one segment.
      await append('quiet', 10);
      await append('noisy', 60);
      expect(await count('quiet')).toBe(10);
      expect(await readdir(directory)).toHaveLength(4);
      expect(Object.keys(archive.coverage.Discarded)).toEqual([`${group}/noisy`]);
    },
  );

  test('a reader finds the entries that move while it is reading', async () => {
    const { archive, group, append, count } = await openArchive('failure');
    await append('noisy', 10);
    await append('quiet', 1);
    await append('noisy', 15);
    const batches = archive.read(group);
    await batches.next();
    await append('noisy', 30);
    expect(await count('quiet', batches)).toBe(1);
  });

  test('old files and gaps expire', async () => {
    const { world, startManager, create, crash } = await setUp();
    const history = await startManager('a');
    const id = create(web(1));
    crash(id);
    await nextTurn();
    world.run(MAX_AGE_MS / 1_000 + 60);
    world.updateService(id, toReplicas(2));
    await history.close();
    const restarted = await startManager('a');
    expect(await entriesOf(restarted, 'failure')).toEqual([]);
    expect(await linesOf(restarted, 'scaling')).toHaveLength(1);
    expect(restarted.coverage.Gaps).toEqual([]);
  });

  test('a disk that fails is reported, and nothing is lost if it recovers', async () => {
    const { root, startManager, create, eventually } = await setUp();
    const history = await startManager('a');
    await mkdir(join(root, 'a'));
    await writeFile(join(root, 'a', 'deployments'), 'not a directory');
    create(web(1));
    await eventually(WRITE_DELAY_MS, () => expect(history.health.writeError).toContain('EEXIST'));
    await rm(join(root, 'a', 'deployments'));
    expect(await linesOf(history)).toHaveLength(1);
    await eventually(CHECKPOINT_MS, () => expect(history.health.writeError).toBeUndefined());
    expect(await linesOf(await startManager('a'))).toHaveLength(1);
  });
});
