import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import {
  busyboxImages,
  type EngineDirectories,
  freshName,
  logged,
  makeDirectories,
  openEngine,
  outputOf,
  removeContainers,
  removeDirectories,
  soon,
  startLong,
} from '../../support/embedded.ts';
import { traces, untilNoTrace } from '../../support/leftovers.ts';
import { makeProgram } from '../../support/program.ts';

/** Moments at which the daemon is killed: from its first step to well within its work. */
const KILLS = 40;
const KILL_WITHIN_MS = 400;

let directories: EngineDirectories;
let engine: EmbeddedEngine | undefined;
beforeEach(() => {
  directories = makeDirectories();
  busyboxImages(directories.root);
});
afterEach(async () => {
  if (engine !== undefined) {
    await removeContainers(engine);
    await engine.close();
  }
  engine = undefined;
  await untilNothingIsLeft(directories);
  removeDirectories(directories);
});

/** Of the containers nothing may be left, neither in the kernel nor in these directories. */
async function untilNothingIsLeft({ root, cgroupParent }: EngineDirectories): Promise<void> {
  await untilNoTrace([root, cgroupParent]);
  for (const path of ['run/runc', 'run/exec', 'state/containers', 'state/exit'])
    expect(existsSync(join(root, path)) ? readdirSync(join(root, path)) : [], path).toEqual([]);
}

interface Child {
  readonly process: ChildProcess;
  readonly lines: string[];
  /** Resolves when it has acknowledged a first step: there is something to lose. */
  readonly hasBegun: Promise<void>;
}

function startChild(program: string, prefix: string): Child {
  const child = spawn(process.execPath, [program, directories.root, directories.cgroupParent, prefix], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const lines: string[] = [];
  let rest = '';
  const hasBegun = new Promise<void>((resolve, reject) => {
    child.once('exit', () => reject(new Error('the daemon ended before it acknowledged anything')));
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      const whole = (rest + text).split('\n');
      rest = whole.pop() ?? '';
      lines.push(...whole);
      // The first says that it is open.
      if (lines.length > 1) resolve();
    });
  });
  hasBegun.catch(() => undefined); // A daemon that is killed while it opens is wanted too.
  return { process: child, lines, hasBegun };
}

async function killChild(child: Child): Promise<void> {
  const gone = new Promise((resolve) => child.process.once('close', resolve));
  child.process.kill('SIGKILL');
  await gone;
}

test('killed at any moment: nothing acknowledged is lost, nothing half-made stays, every exit code is true', async () => {
  const random = new SeededRandom(Number(process.env.SEED ?? Date.now() % 100_000));
  const acknowledged = new Map<string, { step: string; id: string }>();
  const removing = new Set<string>();
  const program = join(directories.root, 'child.mjs');
  await makeProgram("import './test/support/embedded-child.ts';", program);
  for (let kill = 0; kill < KILLS; kill++) {
    const child = startChild(program, `k${kill}`);
    if (kill % 4 !== 0) await child.hasBegun;
    await new Promise((resolve) => setTimeout(resolve, random.below(KILL_WITHIN_MS)));
    await killChild(child);
    for (const line of child.lines) {
      const [step = '', name = '', id = ''] = line.split(' ');
      if (step === 'open') continue;
      acknowledged.set(name, { step, id });
      if (step === 'ended') removing.add(name);
      if (step === 'removed') acknowledged.delete(name);
    }
  }
  engine = await openEngine(directories);
  for (const [name, { step, id }] of acknowledged) {
    const inspect = await engine.inspectContainer(name, soon());
    if (inspect === undefined) {
      expect(removing.has(name), `${name} was ${step} and is gone`).toBe(true);
      continue;
    }
    expect(inspect.Id).toBe(id);
    if (step === 'created') continue;
    const code = await engine.waitContainer(inspect.Id, 'not-running', soon());
    expect(code, name).toBe(Number(inspect.Config.Labels?.code));
    expect((await outputOf(engine, inspect.Id)).stdout).toBe(`${name}\n`);
  }
  expect(acknowledged.size).toBeGreaterThan(KILLS / 2);
  const states = (engine.listContainerSummaries({ all: true, filters: {} }) as ReadonlyArray<{ State: string }>).map(
    ({ State }) => State,
  );
  expect(states.filter((state) => state !== 'exited' && state !== 'created')).toEqual([]);
}, 600_000);

test('what ended while no daemon ran has its true code, time, memory verdict and output', async () => {
  engine = await openEngine(directories);
  const Mounts = [{ Type: 'bind', Source: join(directories.root, 'signal'), Target: '/signal' }] as const;
  mkdirSync(join(directories.root, 'signal'));
  const ends = await startLong(engine, {
    HostConfig: { Mounts },
    Cmd: ['sh', '-c', 'echo early; until test -e /signal/go; do sleep 0.02; done; echo late; exit 42'],
  });
  const oom = await startLong(engine, {
    Cmd: ['sh', '-c', 'until test -e /signal/go; do sleep 0.02; done; head -c 60m /dev/zero | tail'],
    HostConfig: { Memory: 16_777_216, MemorySwap: 16_777_216, Mounts },
  });
  const lives = await startLong(engine);
  const pidBefore = (await engine.inspectContainer(lives, soon()))?.State.Pid;
  await engine.close();
  writeFileSync(join(directories.root, 'signal/go'), '');
  const exits = [ends, oom].map((id) => join(directories.root, 'state/exit', id));
  while (!exits.every((path) => existsSync(path))) await new Promise((resolve) => setTimeout(resolve, 10));
  const endedBy = Date.now();
  await new Promise((resolve) => setTimeout(resolve, 300));
  engine = await openEngine(directories);
  const state = (await engine.inspectContainer(ends, soon()))?.State;
  expect(state).toMatchObject({ Status: 'exited', ExitCode: 42, OOMKilled: false });
  expect(Date.parse(state?.FinishedAt ?? '')).toBeLessThanOrEqual(endedBy);
  expect((await outputOf(engine, ends)).stdout).toBe('early\nlate\n');
  expect((await engine.inspectContainer(oom, soon()))?.State.OOMKilled).toBe(true);
  expect((await engine.inspectContainer(lives, soon()))?.State).toMatchObject({ Running: true, Pid: pidBefore });
  await engine.stopContainer(lives, 0, soon());
  expect((await engine.inspectContainer(lives, soon()))?.State.ExitCode).toBe(137);
});

test('a monitor that was killed: 255 with the reason, its container ended', async () => {
  engine = await openEngine(directories);
  const [here, away] = [await startLong(engine), await startLong(engine)];
  const monitorOf = (id: ContainerId): number =>
    Number(readFileSync(join(directories.root, 'state/containers', id, 'conmon.pid'), 'utf8'));
  process.kill(monitorOf(here), 'SIGKILL');
  expect(await engine.waitContainer(here, 'not-running', soon())).toBe(255);
  await engine.close();
  const monitor = monitorOf(away);
  process.kill(monitor, 'SIGKILL');
  while (traces([directories.root]).processes.some((line) => line.startsWith(`${monitor} `)))
    await new Promise((resolve) => setTimeout(resolve, 5));
  engine = await openEngine(directories);
  for (const id of [here, away])
    expect((await engine.inspectContainer(id, soon()))?.State).toMatchObject({
      Status: 'exited',
      ExitCode: 255,
      Error: expect.stringContaining('monitor was killed'),
    });
});

test('after a restart of the machine nothing runs, whatever process numbers say', async () => {
  engine = await openEngine(directories);
  const id = await startLong(engine);
  await engine.close();
  // What the record would hold had the machine been restarted since: another boot id; runc's state is from before.
  const record = join(directories.root, 'state/containers', id, 'container.json');
  const text = readFileSync(record, 'utf8');
  writeFileSync(record, text.replace(/"bootId":"[^"]+"/, '"bootId":"00000000-0000-0000-0000-000000000000"'));
  engine = await openEngine(directories);
  const state = (await engine.inspectContainer(id, soon()))?.State;
  expect(state).toMatchObject({
    Status: 'exited',
    ExitCode: 255,
    Error: expect.stringContaining('machine was restarted'),
  });
  await engine.startContainer(id, soon());
  expect((await engine.inspectContainer(id, soon()))?.State.Running).toBe(true);
});

test('a container whose files an end of the machine took back starts again afterwards', async () => {
  engine = await openEngine(directories);
  const create = { Image: 'busybox', Cmd: ['sh', '-c', 'grep -q localhost /etc/hosts'] };
  const id = await engine.createContainer(freshName(), create, { signal: soon() });
  await engine.close();
  // Names reach the disk with the record, contents that were not synced may not.
  const bundle = join(directories.root, 'state/containers', id);
  for (const name of ['config.json', 'files/hosts', 'files/hostname']) writeFileSync(join(bundle, name), '');
  writeFileSync(join(directories.root, 'run/boot-id'), '00000000-0000-0000-0000-000000000000');
  engine = await openEngine(directories);
  await engine.startContainer(id, soon());
  expect(await engine.waitContainer(id, 'not-running', soon())).toBe(0);
});

test('what is assigned to nobody is cleaned: directories without a record, exit files, anonymous volumes', async () => {
  engine = await openEngine(directories);
  await engine.close();
  const stray = 'f'.repeat(64);
  execFileSync('mkdir', ['-p', join(directories.root, 'state/containers', stray, 'upper')]);
  writeFileSync(join(directories.root, 'state/exit', stray), '0');
  engine = await openEngine(directories);
  expect(readdirSync(join(directories.root, 'state/containers'))).toEqual([]);
  expect(readdirSync(join(directories.root, 'state/exit'))).toEqual([]);
  expect(logged.filter(({ level }) => level === 'error')).toEqual([]);
});

test('a volume of nobody that can’t be taken away keeps no daemon from starting, and goes once it can', async () => {
  engine = await openEngine(directories);
  const id = await engine.createContainer(freshName(), { Image: 'with-volume' }, { signal: soon() });
  await engine.close();
  rmSync(join(directories.root, 'state/containers', id), { recursive: true });
  const volumes = join(directories.root, 'state/volumes');
  const [name = ''] = readdirSync(volumes);
  const busy = join(volumes, name, '_data/busy');
  mkdirSync(busy);
  execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', busy]);
  try {
    for (const _start of ['with its record', 'half removed']) {
      engine = await openEngine(directories);
      expect(engine.volumes.list(new Map())).toEqual([]);
      await engine.close();
    }
  } finally {
    for (const left of readdirSync(volumes)) execFileSync('umount', [join(volumes, left, '_data/busy')]);
  }
  engine = await openEngine(directories);
  expect(readdirSync(volumes)).toEqual([]);
});

test('a record that can’t be read is set aside with its container ended; all others are served', async () => {
  engine = await openEngine(directories);
  const [damaged, whole] = [await startLong(engine), await startLong(engine)];
  await engine.close();
  const bundle = join(directories.root, 'state/containers', damaged);
  writeFileSync(join(bundle, 'container.json'), '{"version":1,"id":"');
  engine = await openEngine(directories);
  expect((await engine.inspectContainer(whole, soon()))?.State.Running).toBe(true);
  expect(await engine.inspectContainer(damaged, soon())).toBeUndefined();
  expect(traces([damaged]).processes).toEqual([]);
  const aside = `${bundle}.damaged`;
  expect(existsSync(join(aside, 'container.json'))).toBe(true);
  const told = logged.filter(({ level }) => level === 'error').splice(0);
  expect(told).toMatchObject([
    { event: 'container record unreadable, set aside', facts: { container: damaged, path: aside } },
  ]);
  logged.length = 0;
  await engine.close();
  engine = await openEngine(directories);
  expect(logged.filter(({ level }) => level === 'error')).toEqual([]);
  rmSync(aside, { recursive: true });
});

test('one that ended just before its start was recorded is seen as exited with its code, and does not run again', async () => {
  engine = await openEngine(directories);
  const mark = join(directories.root, 'runs');
  mkdirSync(mark);
  const id = await startLong(engine, {
    Cmd: ['sh', '-c', 'echo run; until test -e /mark/end; do sleep 0.01; done; exit 7'],
    HostConfig: { Mounts: [{ Type: 'bind', Source: mark, Target: '/mark' }] },
  });
  const pid = (await engine.inspectContainer(id, soon()))?.State.Pid ?? 0;
  const bundle = join(directories.root, 'state/containers', id);
  const monitor = Number(readFileSync(join(bundle, 'conmon.pid'), 'utf8'));
  await engine.close();
  // The daemon was killed between the start and its record; the container ends while its monitor has not said so yet.
  process.kill(monitor, 'SIGSTOP');
  try {
    writeFileSync(join(mark, 'end'), '');
    while (!/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8')))
      await new Promise((resolve) => setTimeout(resolve, 5));
    const record = JSON.parse(readFileSync(join(bundle, 'container.json'), 'utf8'));
    const { bootId, startedAt } = record.state;
    const state = { kind: 'starting', bootId, at: startedAt };
    writeFileSync(join(bundle, 'container.json'), JSON.stringify({ ...record, state }));
    engine = await openEngine(directories);
  } finally {
    process.kill(monitor, 'SIGCONT');
  }
  expect(await engine.waitContainer(id, 'not-running', soon())).toBe(7);
  expect((await engine.inspectContainer(id, soon()))?.State).toMatchObject({ Status: 'exited', ExitCode: 7 });
  expect((await outputOf(engine, id)).stdout).toBe('run\n');
});

test('one that was let go before its daemon could take note of it runs on', async () => {
  engine = await openEngine(directories);
  const id = await startLong(engine);
  const Pid = (await engine.inspectContainer(id, soon()))?.State.Pid;
  await engine.close();
  const path = join(directories.root, 'state/containers', id, 'container.json');
  const record = JSON.parse(readFileSync(path, 'utf8'));
  const { bootId, startedAt } = record.state;
  writeFileSync(path, JSON.stringify({ ...record, state: { kind: 'starting', bootId, at: startedAt } }));
  // By it runc knows a container that was not let go yet.
  execFileSync('mkfifo', [join(directories.root, 'run/runc', id, 'exec.fifo')]);
  engine = await openEngine(directories);
  expect((await engine.inspectContainer(id, soon()))?.State).toMatchObject({ Running: true, Pid });
  await engine.stopContainer(id, 0, soon());
  expect((await engine.inspectContainer(id, soon()))?.State.ExitCode).toBe(137);
});

test('a container whose start was killed in the midst of runc’s work can be started', async () => {
  engine = await openEngine(directories);
  const id = await startLong(engine);
  const bundle = join(directories.root, 'state/containers', id);
  const { bootId } = JSON.parse(readFileSync(join(bundle, 'container.json'), 'utf8')).state;
  await engine.stopContainer(id, 0, soon());
  await engine.close();
  const record = JSON.parse(readFileSync(join(bundle, 'container.json'), 'utf8'));
  const state = { kind: 'starting', bootId, at: record.createdAt };
  writeFileSync(join(bundle, 'container.json'), JSON.stringify({ ...record, state }));
  writeFileSync(join(bundle, '.pidfile'), '');
  engine = await openEngine(directories);
  await engine.startContainer(id, soon());
  expect((await engine.inspectContainer(id, soon()))?.State.Running).toBe(true);
});

test('what the checks of a container had shown is known to the next daemon, also of one that has ended', async () => {
  engine = await openEngine(directories);
  const MS = 1_000_000;
  const Healthcheck = { Test: ['CMD', 'false'], Interval: 50 * MS, Timeout: 5000 * MS, Retries: 2 };
  const unhealthy = new Set<string | undefined>();
  const bothAre = Promise.withResolvers<void>();
  // Asked for before the first starts: one may be unhealthy before the other runs.
  engine.subscribe((message) => {
    if (message.Action === 'health_status: unhealthy') unhealthy.add(message.Actor.ID);
    if (unhealthy.size === 2) bothAre.resolve();
  });
  const [lives, ends] = [await startLong(engine, { Healthcheck }), await startLong(engine, { Healthcheck })];
  await bothAre.promise;
  await engine.stopContainer(ends, 0, soon());
  await engine.close();
  engine = await openEngine(directories);
  for (const id of [lives, ends]) {
    const { Status, FailingStreak, Log } = ((await engine.inspectContainer(id, soon()))?.State.Health ?? {}) as {
      readonly Status?: string;
      readonly FailingStreak?: number;
      readonly Log?: readonly unknown[];
    };
    expect(Status).toBe('unhealthy');
    expect(FailingStreak).toBeGreaterThanOrEqual(2);
    expect(Log?.length).toBeGreaterThanOrEqual(2);
  }
  await engine.startContainer(ends, soon());
  expect((await engine.inspectContainer(ends, soon()))?.State.Health?.Status).toBe('starting');
});
