import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ContainerCreate, ExecCreate, ProcessStream } from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { findByArgument } from '../../../src/os/index.ts';
import { createEngineFixture, type EngineFixture, startLongRunning, stepTimeout } from '../../support/embedded.ts';
import { TASK_RUNTIMES, type TaskRuntime, withRuntime } from '../../support/runtimes.ts';

let runtime: TaskRuntime | undefined;
let fixture: EngineFixture;
let engine: EmbeddedEngine;
let container: ContainerId;

/** Defines tests for a container without a user namespace, and for one with it on each runtime. */
function describeForEachRuntime(title: string, defineTests: () => void): void {
  for (const each of [undefined, ...TASK_RUNTIMES])
    describe(each === undefined ? title : `${title}, in a user namespace of ${each}`, withRuntime(each), () => {
      beforeAll(async () => {
        runtime = each;
        fixture = await createEngineFixture(each);
        ({ engine } = fixture);
        container = await startLongRunning(engine, { Env: ['OWN=1'] });
      });
      afterAll(() => fixture?.dispose());
      defineTests();
    });
}

const attached = { AttachStdin: true, AttachStdout: true, AttachStderr: true };

async function start(
  create: ExecCreate,
): Promise<{ id: string; stream: Awaited<ReturnType<EmbeddedEngine['startExec']>> }> {
  const id = await engine.createExec(container, create, stepTimeout());
  return { id, stream: await engine.startExec(id, stepTimeout()) };
}

async function collect(stream: ProcessStream): Promise<{ stdout: string; stderr: string }> {
  const output = { stdout: '', stderr: '' };
  for await (const frame of stream.output) output[frame.stream] += Buffer.from(frame.bytes).toString();
  return output;
}

/** Reads output until `isDone` accepts the accumulated text. The iterator stays open. */
async function readUntil(
  output: AsyncIterator<{ bytes: Uint8Array }>,
  isDone: (text: string) => boolean,
): Promise<string> {
  let text = '';
  while (!isDone(text)) {
    const next = await output.next();
    if (next.done) throw new Error(`the output ended: ${JSON.stringify(text)}`);
    text += Buffer.from(next.value.bytes).toString();
  }
  return text;
}

describeForEachRuntime('exec without a terminal', () => {
  test('returns both streams and the exit code, and applies the environment, user and working directory', async () => {
    const { id, stream } = await start({
      ...attached,
      Cmd: [
        'sh',
        '-c',
        'echo out $OWN $EXTRA $FROM_IMAGE; pwd; id -un; grep -E "CapEff|Seccomp:" /proc/self/status; echo err >&2; exit 7',
      ],
      Env: ['EXTRA=2'],
      User: 'app',
      WorkingDir: '/tmp',
    });
    const { stdout, stderr } = await collect(stream);
    expect(stdout).toMatch(/^out 1 2 yes\n\/tmp\napp\nCapEff:\s+0+\nSeccomp:\s+2\n$/);
    expect(stderr).toBe('err\n');
    expect(await stream.exitCode).toBe(7);
    expect(engine.inspectExec(id as never)).toMatchObject({ Running: false, ExitCode: 7, ContainerID: container });
    await expect(engine.startExec(id as never, stepTimeout())).rejects.toMatchObject({ code: 'exec-already-started' });
  });

  test('forwards stdin and keeps streaming output after stdin is closed', async () => {
    const { stream } = await start({ ...attached, Cmd: ['sh', '-c', 'cat; echo after'] });
    await stream.write(Buffer.from('one\n'));
    await stream.write(Buffer.from('two\n'));
    stream.endInput();
    expect((await collect(stream)).stdout).toBe('one\ntwo\nafter\n');
    expect(await stream.exitCode).toBe(0);
  });

  test('ends with all output and the exit code of the process, while a background child keeps writing', async () => {
    const child = 'while ! test -e /tmp/ended; do sleep 0.3; echo tick >&2; done; seq 500000 && touch /tmp/survived';
    const { id, stream } = await start({ ...attached, Cmd: ['sh', '-c', `(${child}) & seq 500000; exit 5`] });
    const { stdout } = await collect(stream);
    expect(stdout.split('\n')).toHaveLength(500_001);
    expect(await stream.exitCode).toBe(5);
    expect(engine.inspectExec(id as never)).toMatchObject({ Running: false, ExitCode: 5 });
    const check = 'touch /tmp/ended; while ! test -e /tmp/survived; do sleep 0.1; done';
    expect(await (await start({ Cmd: ['sh', '-c', check] })).stream.exitCode).toBe(0);
  });

  test('keeps the output of an exited process with a background child until the client reads it', async () => {
    const script = 'sleep 777 & head -c 150000 /dev/zero';
    const { stream } = await start({ ...attached, Cmd: ['sh', '-c', script] });
    // This session ends only after the grace period, so the first one has been checked by then.
    await collect((await start({ ...attached, Cmd: ['sh', '-c', 'sleep 777 & sleep 1'] })).stream);
    expect((await collect(stream)).stdout).toHaveLength(150_000);
    expect(await stream.exitCode).toBe(0);
  });

  test('streams 10 MB of output without loss', async () => {
    const { stream } = await start({ ...attached, Cmd: ['head', '-c', '10485760', '/dev/zero'] });
    let size = 0;
    for await (const { bytes } of stream.output) size += bytes.length;
    expect(size).toBe(10_485_760);
  });

  /** Commands that cannot be run, with the error messages of Docker Engine 20.10. */
  const failureCases: ReadonlyArray<readonly [ExecCreate, string]> = [
    [
      { Cmd: ['no-such-program'] },
      'OCI runtime exec failed: exec failed: unable to start container process: exec: "no-such-program": executable file not found in $PATH: unknown',
    ],
    [
      { Cmd: ['/data/seed'] },
      'OCI runtime exec failed: exec failed: unable to start container process: exec: "/data/seed": permission denied: unknown',
    ],
    [
      { Cmd: ['pwd'], WorkingDir: '/missing' },
      'OCI runtime exec failed: exec failed: unable to start container process: chdir to cwd ("/missing") set in config.json failed: no such file or directory: unknown',
    ],
    [
      { Cmd: ['pwd'], WorkingDir: 'relative' },
      'OCI runtime exec failed: exec failed: Cwd must be an absolute path: unknown',
    ],
    [{ Cmd: ['true'], User: 'nobody-here' }, 'unable to find user nobody-here: no matching entries in passwd file'],
    [{ Cmd: ['true'], User: '5:no-group' }, 'unable to find group no-group: no matching entries in group file'],
  ];

  test('returns exit code 126 and only the error for a command that cannot run, with or without a TTY, and cleans up', async () => {
    for (const [create, reason] of failureCases) {
      for (const Tty of [false, true]) {
        const { id, stream } = await start({ ...attached, ...create, Tty });
        expect(await collect(stream)).toEqual({ stdout: `${reason}\r\n`, stderr: '' });
        expect(await stream.exitCode).toBe(126);
        expect(engine.inspectExec(id as never)).toMatchObject({ Running: false, ExitCode: 126 });
        await engine.resizeExec(id as never, 20, 20);
      }
      const id = await engine.createExec(container, create, stepTimeout());
      await expect(engine.startExecDetached(id, stepTimeout())).rejects.toThrow(reason);
      expect(engine.inspectExec(id)?.ExitCode).toBe(126);
    }
    // The directory of a finished exec is removed shortly after its exit is reported.
    const execDirectory = join(fixture.directories.root, 'run/exec');
    while (readdirSync(execDirectory).length > 0) await new Promise((resolve) => setTimeout(resolve, 5));
  });

  test('kills exec processes when the container stops', async () => {
    const id = await startLongRunning(engine);
    const exec = await engine.createExec(id, { ...attached, Cmd: ['sh', '-c', 'echo up; sleep 777'] }, stepTimeout());
    const stream = await engine.startExec(exec, stepTimeout());
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text.includes('up'));
    await engine.stopContainer(id, 0, stepTimeout());
    expect((await output.next()).done).toBe(true);
    expect(await stream.exitCode).toBe(137);
    await engine.removeContainer(id, stepTimeout());
  });

  test('runs a detached exec in the background and records its exit code', async () => {
    const id = await engine.createExec(
      container,
      { Cmd: ['sh', '-c', 'test -e /go || touch /started; while ! test -e /go; do sleep 0.02; done; exit 9'] },
      stepTimeout(),
    );
    await engine.startExecDetached(id, stepTimeout());
    expect(engine.inspectExec(id)).toMatchObject({ Running: true, ExitCode: null, Pid: expect.any(Number) });
    const ended = new Promise<void>((resolve) => {
      const unsubscribe = engine.subscribe(({ Action, Actor }) => {
        if (Action !== 'exec_die' || Actor.Attributes.execID !== id) return;
        unsubscribe();
        resolve();
      });
    });
    await collect((await start({ ...attached, Cmd: ['touch', '/go'] })).stream);
    await ended;
    expect(engine.inspectExec(id)).toMatchObject({ Running: false, ExitCode: 9 });
  });

  test('ends the input and discards the output when the client disconnects', async () => {
    const script = 'echo up; cat; head -c 8000000 /dev/zero; exit 4';
    const { stream } = await start({ ...attached, AttachStdin: true, Cmd: ['sh', '-c', script] });
    await readUntil(stream.output[Symbol.asyncIterator](), (text) => text.includes('up'));
    stream.close();
    expect(await stream.exitCode).toBe(4);
  });

  test('waits for a container that is starting', async () => {
    const id = await engine.createContainer(
      'starting',
      { Image: 'busybox', Cmd: ['sleep', '777'] },
      { signal: stepTimeout() },
    );
    const linked = Promise.withResolvers<void>();
    const starting = engine.startContainer(id, stepTimeout(), linked.promise);
    const creating = engine.createExec(id, { ...attached, Cmd: ['echo', 'inside'] }, stepTimeout());
    linked.resolve();
    expect((await collect(await engine.startExec(await creating, stepTimeout()))).stdout).toBe('inside\n');
    await starting;
    await engine.removeContainer(id, stepTimeout());
  });

  test('rejects an empty command, a privileged exec and a container that is not running', async () => {
    await expect(engine.createExec(container, { Cmd: [] }, stepTimeout())).rejects.toMatchObject({
      code: 'exec-no-command',
    });
    await expect(engine.createExec(container, { Cmd: ['id'], Privileged: true }, stepTimeout())).rejects.toMatchObject({
      code: 'container-field-unsupported',
    });
    const idle = await engine.createContainer('idle', { Image: 'busybox' }, { signal: stepTimeout() });
    await expect(engine.createExec(idle, { Cmd: ['id'] }, stepTimeout())).rejects.toMatchObject({
      code: 'container-not-running',
    });
    await engine.removeContainer(idle, stepTimeout());
  });
});

describeForEachRuntime('exec with a terminal', () => {
  test('allocates a TTY of the requested size, echoes input once, resizes and returns the exit code', async () => {
    const { id, stream } = await start({ ...attached, Tty: true, Cmd: ['sh'], ConsoleSize: [30, 100] });
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text.includes('# '));
    await stream.write(Buffer.from('stty size; tty\n'));
    const first = await readUntil(output, (text) => text.includes('/dev/pts/'));
    expect(first).toContain('30 100\r\n/dev/pts/');
    expect(first.split('stty size; tty').length - 1).toBe(1);
    await engine.resizeExec(id as never, 40, 132);
    // runc learns of the size from a signal, so input that is written later can reach the shell first.
    await stream.write(Buffer.from('while [ "$(stty size)" = "30 100" ]; do sleep 0.05; done; stty size\n'));
    expect(await readUntil(output, (text) => /\n\d+ \d+\r\n/.test(text))).toContain('\n40 132\r\n');
    await stream.write(Buffer.from('exit 5\n'));
    expect(await stream.exitCode).toBe(5);
  });

  test('produces the same line endings before and after a program sets onlcr', async () => {
    const Cmd = ['sh', '-c', 'read go; echo a; stty onlcr; echo b'];
    const { stream } = await start({ ...attached, Tty: true, Cmd });
    const collected = collect(stream);
    await stream.write(Buffer.from('\n'));
    expect((await collected).stdout).toBe('\r\na\r\nb\r\n');
  });

  test('signals end of input with Ctrl-D, because a TTY has no half-close', async () => {
    const { stream } = await start({ ...attached, Tty: true, Cmd: ['cat'] });
    const collected = collect(stream);
    await stream.write(Buffer.from('line\n'));
    stream.endInput();
    await stream.write(Buffer.from('\x04'));
    expect((await collected).stdout).toContain('line\r\nline\r\n');
    expect(await stream.exitCode).toBe(0);
  });

  test('kills the process on request', async () => {
    const { stream } = await start({ ...attached, Tty: true, Cmd: ['sleep', '778'] });
    const drained = collect(stream);
    await stream.kill();
    expect(await stream.exitCode).not.toBe(0);
    await drained;
  });
});

describeForEachRuntime('attach', () => {
  test('forwards stdin and its EOF to the main process, and streams partial lines of output', async () => {
    const id = await engine.createContainer(
      'attached',
      {
        Image: 'busybox',
        Cmd: ['sh', '-c', 'printf "name? "; read name; echo hello $name; cat; echo over'],
        OpenStdin: true,
        StdinOnce: true,
      },
      { signal: stepTimeout() },
    );
    await engine.startContainer(id, stepTimeout());
    const stream = await engine.attachContainer(
      id,
      { stdin: true, stdout: true, stderr: true, logs: true, stream: true },
      stepTimeout(),
    );
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text === 'name? ');
    await stream.write(Buffer.from('bee\n'));
    await readUntil(output, (text) => text.includes('hello bee\n'));
    stream.endInput();
    await readUntil(output, (text) => text.includes('over\n'));
    expect((await output.next()).done).toBe(true);
    expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(0);
    await engine.removeContainer(id, stepTimeout());
  });

  const withInput = { Image: 'busybox', OpenStdin: true, StdinOnce: true };
  const attachOptions = { stdin: true, stdout: true, stderr: true, logs: false, stream: true };

  test('buffers input and EOF sent before each start, and returns only the output of that run', async () => {
    const create = { ...withInput, Cmd: ['sh', '-c', 'cat; printf over; exit 3'] };
    const id = await engine.createContainer('waits', create, { signal: stepTimeout() });
    for (const input of ['first', 'second', '']) {
      const stream = await engine.attachContainer(id, attachOptions, stepTimeout());
      const written = input === '' ? undefined : stream.write(Buffer.from(input));
      stream.endInput();
      const output = collect(stream);
      await engine.startContainer(id, stepTimeout());
      expect(await output).toEqual({ stdout: `${input}over`, stderr: '' });
      await written;
      expect(await engine.waitContainer(id, 'not-running', stepTimeout())).toBe(3);
      stream.close();
    }
    await engine.removeContainer(id, stepTimeout());
  });

  test('closes the stream when the start fails or the container is removed before it starts', async () => {
    const id = await engine.createContainer(
      'fails',
      { ...withInput, Cmd: ['no-such-program'] },
      { signal: stepTimeout() },
    );
    const [failed, removed] = [
      await engine.attachContainer(id, attachOptions, stepTimeout()),
      await engine.attachContainer(id, attachOptions, stepTimeout()),
    ];
    const writing = failed.write(Buffer.from('x'));
    await expect(engine.startContainer(id, stepTimeout())).rejects.toThrow(
      `failed to create shim task: OCI runtime create failed: ${runtime ?? 'runc'} create failed: unable to start container process: exec: "no-such-program": executable file not found in $PATH: unknown`,
    );
    await expect(writing).rejects.toMatchObject({ code: 'exec-input-closed' });
    expect(await collect(failed)).toEqual({ stdout: '', stderr: '' });
    await engine.removeContainer(id, stepTimeout());
    expect(await collect(removed)).toEqual({ stdout: '', stderr: '' });
  });

  test('discards the input of a client that disconnects before the start, and serves the next client', async () => {
    const id = await engine.createContainer('left', { ...withInput, Cmd: ['cat'] }, { signal: stepTimeout() });
    const disconnected = await engine.attachContainer(id, attachOptions, stepTimeout());
    const writing = disconnected.write(Buffer.from('lost'));
    disconnected.close();
    await expect(writing).rejects.toMatchObject({ code: 'exec-input-closed' });
    const stream = await engine.attachContainer(id, attachOptions, stepTimeout());
    const output = collect(stream);
    await engine.startContainer(id, stepTimeout());
    await stream.write(Buffer.from('kept'));
    stream.endInput();
    expect((await output).stdout).toBe('kept');
    await engine.removeContainer(id, stepTimeout());
  });

  test('keeps the TTY open for the next client when a client disconnects', async () => {
    const create = { ...withInput, Tty: true, Cmd: ['sh'] };
    const id = await engine.createContainer('terminal', create, { signal: stepTimeout() });
    await engine.startContainer(id, stepTimeout());
    for (const word of ['one', 'two']) {
      const stream = await engine.attachContainer(id, attachOptions, stepTimeout());
      const output = stream.output[Symbol.asyncIterator]();
      await stream.write(Buffer.from(`echo ${word}""!\n`));
      await readUntil(output, (text) => text.includes(`${word}!`));
      stream.close();
    }
    await engine.removeContainer(id, stepTimeout());
  });

  test('resizes the TTY', async () => {
    const id = await startLongRunning(engine, { Cmd: ['sh'], Tty: true, OpenStdin: true });
    const stream = await engine.attachContainer(
      id,
      { stdin: true, stdout: true, stderr: true, logs: true, stream: true },
      stepTimeout(),
    );
    const output = stream.output[Symbol.asyncIterator]();
    await engine.resizeContainer(id, 33, 111);
    await stream.write(Buffer.from('until test "$(stty size)" = "33 111"; do sleep 0.01; done; echo si""zed\n'));
    await readUntil(output, (text) => text.includes('sized'));
    stream.close();
    await engine.removeContainer(id, stepTimeout());
  });
});

describeForEachRuntime('health', () => {
  const MS = 1_000_000;

  test('updates the health status from check results and emits events', async () => {
    const id = await startLongRunning(engine, {
      Healthcheck: {
        Test: ['CMD-SHELL', 'echo checked; until test -e /proceed; do sleep 0.02; done; test -e /healthy'],
        Interval: 50 * MS,
        Timeout: 5000 * MS,
        Retries: 2,
      },
    });
    const waitForHealthStatus = (status: string): Promise<void> =>
      new Promise((resolve) => {
        const unsubscribe = engine.subscribe((message) => {
          if (message.Actor.ID !== id || message.Action !== `health_status: ${status}`) return;
          unsubscribe();
          resolve();
        });
      });
    const touch = async (path: string): Promise<void> =>
      engine.startExecDetached(await engine.createExec(id, { Cmd: ['touch', path] }, stepTimeout()), stepTimeout());
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.Health?.Status).toBe('starting');
    const unhealthy = waitForHealthStatus('unhealthy');
    await touch('/proceed');
    await unhealthy;
    const healthy = waitForHealthStatus('healthy');
    await touch('/healthy');
    await healthy;
    expect((await engine.inspectContainer(id, stepTimeout()))?.State.Health).toMatchObject({
      Status: 'healthy',
      FailingStreak: 0,
      Log: expect.arrayContaining([expect.objectContaining({ ExitCode: 0, Output: 'checked\n' })]),
    });
    expect(engine.listContainerSummaries({ all: false, filters: { health: ['healthy'] } })).toMatchObject([{ Id: id }]);
    await engine.removeContainer(id, stepTimeout());
  });

  /** Starts a container and returns it with the results of its first `count` checks. */
  async function runChecks(Test: string[], timeoutMs: number, count = 1, create: Partial<ContainerCreate> = {}) {
    const Healthcheck = { Test, Interval: 50 * MS, Timeout: timeoutMs * MS };
    const id = await startLongRunning(engine, { ...create, Healthcheck });
    const log = async () => {
      const health = (await engine.inspectContainer(id, stepTimeout()))?.State.Health;
      return (health as { Log: readonly { ExitCode: number; Output: string }[] }).Log;
    };
    await expect.poll(async () => (await log()).length).toBeGreaterThanOrEqual(count);
    return { id, results: await log() };
  }

  test("runs a check with the isolation of the container's main process", async () => {
    const show = (pid: string) =>
      `cd /proc/${pid}; cat cgroup oom_score_adj limits; grep -E '^(Uid|Gid|Groups|Cap|Seccomp|NoNewPrivs)' status; for n in ns/*; do readlink $n; done`;
    const script = `a=$(${show('1')}); b=$(${show('self')}); [ "$a" = "$b" ] && echo "$b" | grep -E '^(Uid|Seccomp):'`;
    const { id, results } = await runChecks(['CMD-SHELL', script], 30_000, 1, { User: '1000' });
    expect(results[0]).toMatchObject({ ExitCode: 0, Output: 'Uid:\t1000\t1000\t1000\t1000\nSeccomp:\t2\n' });
    await engine.removeContainer(id, stepTimeout());
  });

  test('kills a check that times out, and reports one that cannot start', async () => {
    const slow = await runChecks(['CMD', 'sleep', `86400.${process.pid}`], 1, 3);
    expect(slow.results[0]).toMatchObject({ ExitCode: -1, Output: 'Health check exceeded timeout (1ms)' });
    await expect.poll(() => findByArgument(`86400.${process.pid}`)).toEqual([]);
    const missing = await runChecks(['CMD', '/missing'], 30_000);
    expect(missing.results[0]).toMatchObject({ ExitCode: 126, Output: expect.stringContaining('/missing') });
    for (const { id } of [slow, missing]) await engine.removeContainer(id, stepTimeout());
  });

  test('does not fork the daemon or write to disk for the checks of a healthy container', async () => {
    const { id } = await runChecks(['CMD', 'true'], 30_000);
    const saved = join(fixture.directories.root, 'state', 'containers', id, 'health.json');
    const before = readFileSync(saved, 'utf8');
    let checks = 0;
    let forks = 0;
    const countFork = () => void forks++;
    subscribe('child_process', countFork);
    const cancel = engine.subscribe(({ Action, Actor }) => {
      if (Action === 'exec_die' && Actor.ID === id) checks++;
    });
    await expect.poll(() => checks).toBeGreaterThanOrEqual(3);
    cancel();
    unsubscribe('child_process', countFork);
    expect(forks).toBe(0);
    expect(readFileSync(saved, 'utf8')).toBe(before);
    await engine.removeContainer(id, stepTimeout());
  });
});

describeForEachRuntime('a health check that times out', () => {
  test('is killed with its children and its orphans, and nothing else is', async () => {
    const children = '(sleep 7781 &); busybox setsid sleep 7781 & sleep 7781 | cat; true';
    const Healthcheck = { Test: ['CMD-SHELL', children], Interval: 50e6, Timeout: 1e9, Retries: 1000 };
    const id = await startLongRunning(engine, { Cmd: ['sh', '-c', 'sleep 7782; true'], Healthcheck });
    await expect.poll(() => findByArgument('7781'), { timeout: 20_000 }).toHaveLength(3);
    const first = await findByArgument('7781');
    const survivors = async () => (await findByArgument('7781')).filter((pid) => first.includes(pid));
    await expect.poll(survivors, { timeout: 20_000 }).toEqual([]);
    expect(await findByArgument('7782')).toHaveLength(1);
    await engine.removeContainer(id, stepTimeout());
  });
});
