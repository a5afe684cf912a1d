import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { EmbeddedEngine } from '../../../src/engine/embedded/index.ts';
import type { ExecCreate, ProcessStream } from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { type EngineBed, makeEngineBed, soon, startLong } from '../../support/embedded.ts';

let bed: EngineBed;
let engine: EmbeddedEngine;
let container: ContainerId;
beforeAll(async () => {
  bed = await makeEngineBed();
  ({ engine } = bed);
  container = await startLong(engine, { Env: ['OWN=1'] });
});
afterAll(() => bed?.dispose());

const attached = { AttachStdin: true, AttachStdout: true, AttachStderr: true };

async function start(
  create: ExecCreate,
): Promise<{ id: string; stream: Awaited<ReturnType<EmbeddedEngine['startExec']>> }> {
  const id = await engine.createExec(container, create, soon());
  return { id, stream: await engine.startExec(id, soon()) };
}

async function collect(stream: ProcessStream): Promise<{ stdout: string; stderr: string }> {
  const output = { stdout: '', stderr: '' };
  for await (const frame of stream.output) output[frame.stream] += Buffer.from(frame.bytes).toString();
  return output;
}

/** Reads until the output so far satisfies; the iterator stays open. */
async function readUntil(
  output: AsyncIterator<{ bytes: Uint8Array }>,
  isThere: (text: string) => boolean,
): Promise<string> {
  let text = '';
  while (!isThere(text)) {
    const next = await output.next();
    if (next.done) throw new Error(`the output ended: ${JSON.stringify(text)}`);
    text += Buffer.from(next.value.bytes).toString();
  }
  return text;
}

describe('exec without a terminal', () => {
  test('both streams, exit code, environment, user and directory', async () => {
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
    await expect(engine.startExec(id as never, soon())).rejects.toMatchObject({ code: 'exec-started-already' });
  });

  test('input goes in, and its end ends it while output goes on', async () => {
    const { stream } = await start({ ...attached, Cmd: ['sh', '-c', 'cat; echo after'] });
    await stream.write(Buffer.from('one\n'));
    await stream.write(Buffer.from('two\n'));
    stream.endInput();
    expect((await collect(stream)).stdout).toBe('one\ntwo\nafter\n');
    expect(await stream.exitCode).toBe(0);
  });

  test('ten megabytes through it arrive whole', async () => {
    const { stream } = await start({ ...attached, Cmd: ['head', '-c', '10485760', '/dev/zero'] });
    let size = 0;
    for await (const { bytes } of stream.output) size += bytes.length;
    expect(size).toBe(10_485_760);
  });

  /** Why a command can't be run, as Docker Engine 20.10 says it. */
  const refusals: ReadonlyArray<readonly [ExecCreate, string]> = [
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

  test('what can’t be run: 126 and the reason alone, with and without a terminal; nothing is left of it', async () => {
    for (const [create, reason] of refusals) {
      for (const Tty of [false, true]) {
        const { id, stream } = await start({ ...attached, ...create, Tty });
        expect(await collect(stream)).toEqual({ stdout: `${reason}\r\n`, stderr: '' });
        expect(await stream.exitCode).toBe(126);
        expect(engine.inspectExec(id as never)).toMatchObject({ Running: false, ExitCode: 126 });
        await engine.resizeExec(id as never, 20, 20);
      }
      const id = await engine.createExec(container, create, soon());
      await expect(engine.startExecDetached(id, soon())).rejects.toThrow(reason);
      expect(engine.inspectExec(id)?.ExitCode).toBe(126);
    }
    // Of runs that have ended directories go right after the end is told.
    const left = join(bed.directories.root, 'run/exec');
    while (readdirSync(left).length > 0) await new Promise((resolve) => setTimeout(resolve, 5));
  });

  test('a container that ends takes its processes with it', async () => {
    const id = await startLong(engine);
    const exec = await engine.createExec(id, { ...attached, Cmd: ['sh', '-c', 'echo up; sleep 777'] }, soon());
    const stream = await engine.startExec(exec, soon());
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text.includes('up'));
    await engine.stopContainer(id, 0, soon());
    expect((await output.next()).done).toBe(true);
    expect(await stream.exitCode).toBe(137);
    await engine.removeContainer(id, soon());
  });

  test('detached: runs on its own, its code is kept', async () => {
    const id = await engine.createExec(
      container,
      { Cmd: ['sh', '-c', 'test -e /go || touch /started; while ! test -e /go; do sleep 0.02; done; exit 9'] },
      soon(),
    );
    await engine.startExecDetached(id, soon());
    expect(engine.inspectExec(id)).toMatchObject({ Running: true, ExitCode: null, Pid: expect.any(Number) });
    const ended = new Promise<void>((resolve) => {
      const release = engine.subscribe(({ Action, Actor }) => {
        if (Action !== 'exec_die' || Actor.Attributes.execID !== id) return;
        release();
        resolve();
      });
    });
    await collect((await start({ ...attached, Cmd: ['touch', '/go'] })).stream);
    await ended;
    expect(engine.inspectExec(id)).toMatchObject({ Running: false, ExitCode: 9 });
  });

  test('a client that goes away takes the process with it', async () => {
    const { stream } = await start({ ...attached, Cmd: ['sh', '-c', 'echo up; sleep 777'] });
    await readUntil(stream.output[Symbol.asyncIterator](), (text) => text.includes('up'));
    stream.close();
    expect(await stream.exitCode).toBe(137);
  });

  test('no command, privileged and a container that does not run are refused', async () => {
    await expect(engine.createExec(container, { Cmd: [] }, soon())).rejects.toMatchObject({ code: 'exec-no-command' });
    await expect(engine.createExec(container, { Cmd: ['id'], Privileged: true }, soon())).rejects.toMatchObject({
      code: 'container-field-not-built',
    });
    const idle = await engine.createContainer('idle', { Image: 'busybox' }, { signal: soon() });
    await expect(engine.createExec(idle, { Cmd: ['id'] }, soon())).rejects.toMatchObject({
      code: 'container-not-running',
    });
    await engine.removeContainer(idle, soon());
  });
});

describe('exec with a terminal', () => {
  test('is one, of the size asked for; typed lines are echoed once; the size changes; the code is right', async () => {
    const { id, stream } = await start({ ...attached, Tty: true, Cmd: ['sh'], ConsoleSize: [30, 100] });
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text.includes('# '));
    await stream.write(Buffer.from('stty size; tty\n'));
    const first = await readUntil(output, (text) => text.includes('/dev/pts/'));
    expect(first).toContain('30 100\r\n/dev/pts/');
    expect(first.split('stty size; tty').length - 1).toBe(1);
    await engine.resizeExec(id as never, 40, 132);
    await stream.write(Buffer.from('stty size\n'));
    await readUntil(output, (text) => text.includes('40 132\r\n'));
    await stream.write(Buffer.from('exit 5\n'));
    expect(await stream.exitCode).toBe(5);
  });

  test('lines end alike whether or not a program puts back the settings that its terminal began with', async () => {
    const Cmd = ['sh', '-c', 'read go; echo a; stty onlcr; echo b'];
    const { stream } = await start({ ...attached, Tty: true, Cmd });
    const collected = collect(stream);
    await stream.write(Buffer.from('\n'));
    expect((await collected).stdout).toBe('\r\na\r\nb\r\n');
  });

  test('a terminal has no half-close; its end of input is typed', async () => {
    const { stream } = await start({ ...attached, Tty: true, Cmd: ['cat'] });
    const collected = collect(stream);
    await stream.write(Buffer.from('line\n'));
    stream.endInput();
    await stream.write(Buffer.from('\x04'));
    expect((await collected).stdout).toContain('line\r\nline\r\n');
    expect(await stream.exitCode).toBe(0);
  });

  test('a client that goes away takes the process with it', async () => {
    const { stream } = await start({ ...attached, Tty: true, Cmd: ['sleep', '778'] });
    const drained = collect(stream);
    stream.close();
    expect(await stream.exitCode).not.toBe(0);
    await drained;
  });
});

describe('attach', () => {
  test('input reaches the first process, output comes piece by piece, and the end of input is its end', async () => {
    const id = await engine.createContainer(
      'attached',
      {
        Image: 'busybox',
        Cmd: ['sh', '-c', 'printf "name? "; read name; echo hello $name; cat; echo over'],
        OpenStdin: true,
        StdinOnce: true,
      },
      { signal: soon() },
    );
    await engine.startContainer(id, soon());
    const stream = await engine.attachContainer(
      id,
      { stdin: true, stdout: true, stderr: true, logs: true, stream: true },
      soon(),
    );
    const output = stream.output[Symbol.asyncIterator]();
    await readUntil(output, (text) => text === 'name? ');
    await stream.write(Buffer.from('bee\n'));
    await readUntil(output, (text) => text.includes('hello bee\n'));
    stream.endInput();
    await readUntil(output, (text) => text.includes('over\n'));
    expect((await output.next()).done).toBe(true);
    expect(await engine.waitContainer(id, 'not-running', soon())).toBe(0);
    await engine.removeContainer(id, soon());
  });

  const withInput = { Image: 'busybox', OpenStdin: true, StdinOnce: true };
  const everything = { stdin: true, stdout: true, stderr: true, logs: false, stream: true };

  test('before the start: input and its end wait for the run, in every run; only its output comes', async () => {
    const create = { ...withInput, Cmd: ['sh', '-c', 'cat; printf over; exit 3'] };
    const id = await engine.createContainer('waits', create, { signal: soon() });
    for (const words of ['first', 'second', '']) {
      const stream = await engine.attachContainer(id, everything, soon());
      const written = words === '' ? undefined : stream.write(Buffer.from(words));
      stream.endInput();
      const output = collect(stream);
      await engine.startContainer(id, soon());
      expect(await output).toEqual({ stdout: `${words}over`, stderr: '' });
      await written;
      expect(await engine.waitContainer(id, 'not-running', soon())).toBe(3);
      stream.close();
    }
    await engine.removeContainer(id, soon());
  });

  test('before a start that fails, and to a container that is removed before it started, it ends', async () => {
    const id = await engine.createContainer('fails', { ...withInput, Cmd: ['no-such-program'] }, { signal: soon() });
    const [failed, removed] = [
      await engine.attachContainer(id, everything, soon()),
      await engine.attachContainer(id, everything, soon()),
    ];
    const writing = failed.write(Buffer.from('x'));
    await expect(engine.startContainer(id, soon())).rejects.toThrow(
      'failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process: exec: "no-such-program": executable file not found in $PATH: unknown',
    );
    await expect(writing).rejects.toMatchObject({ code: 'exec-input-closed' });
    expect(await collect(failed)).toEqual({ stdout: '', stderr: '' });
    await engine.removeContainer(id, soon());
    expect(await collect(removed)).toEqual({ stdout: '', stderr: '' });
  });

  test('a client that goes away before the start leaves nothing behind, and the next one is served', async () => {
    const id = await engine.createContainer('left', { ...withInput, Cmd: ['cat'] }, { signal: soon() });
    const gone = await engine.attachContainer(id, everything, soon());
    const writing = gone.write(Buffer.from('lost'));
    gone.close();
    await expect(writing).rejects.toMatchObject({ code: 'exec-input-closed' });
    const stream = await engine.attachContainer(id, everything, soon());
    const output = collect(stream);
    await engine.startContainer(id, soon());
    await stream.write(Buffer.from('kept'));
    stream.endInput();
    expect((await output).stdout).toBe('kept');
    await engine.removeContainer(id, soon());
  });

  test('a terminal stays open for the next client when one goes away', async () => {
    const create = { ...withInput, Tty: true, Cmd: ['sh'] };
    const id = await engine.createContainer('terminal', create, { signal: soon() });
    await engine.startContainer(id, soon());
    for (const word of ['one', 'two']) {
      const stream = await engine.attachContainer(id, everything, soon());
      const output = stream.output[Symbol.asyncIterator]();
      await stream.write(Buffer.from(`echo ${word}""!\n`));
      await readUntil(output, (text) => text.includes(`${word}!`));
      stream.close();
    }
    await engine.removeContainer(id, soon());
  });

  test('a terminal is resized', async () => {
    const id = await startLong(engine, { Cmd: ['sh'], Tty: true, OpenStdin: true });
    const stream = await engine.attachContainer(
      id,
      { stdin: true, stdout: true, stderr: true, logs: true, stream: true },
      soon(),
    );
    const output = stream.output[Symbol.asyncIterator]();
    await engine.resizeContainer(id, 33, 111);
    await stream.write(Buffer.from('until test "$(stty size)" = "33 111"; do sleep 0.01; done; echo si""zed\n'));
    await readUntil(output, (text) => text.includes('sized'));
    stream.close();
    await engine.removeContainer(id, soon());
  });
});

describe('health', () => {
  test('the verdict follows the check and is told', async () => {
    const MS = 1_000_000;
    const id = await startLong(engine, {
      Healthcheck: {
        Test: ['CMD-SHELL', 'echo looked; until test -e /asked; do sleep 0.02; done; test -e /fine'],
        Interval: 50 * MS,
        Timeout: 5000 * MS,
        Retries: 2,
      },
    });
    const verdict = (status: string): Promise<void> =>
      new Promise((resolve) => {
        const release = engine.subscribe((message) => {
          if (message.Actor.ID !== id || message.Action !== `health_status: ${status}`) return;
          release();
          resolve();
        });
      });
    const touch = async (path: string): Promise<void> =>
      engine.startExecDetached(await engine.createExec(id, { Cmd: ['touch', path] }, soon()), soon());
    expect((await engine.inspectContainer(id, soon()))?.State.Health?.Status).toBe('starting');
    const unhealthy = verdict('unhealthy');
    await touch('/asked');
    await unhealthy;
    const healthy = verdict('healthy');
    await touch('/fine');
    await healthy;
    expect((await engine.inspectContainer(id, soon()))?.State.Health).toMatchObject({
      Status: 'healthy',
      FailingStreak: 0,
      Log: expect.arrayContaining([expect.objectContaining({ ExitCode: 0, Output: 'looked\n' })]),
    });
    expect(engine.listContainerSummaries({ all: false, filters: { health: ['healthy'] } })).toMatchObject([{ Id: id }]);
    await engine.removeContainer(id, soon());
  });
});
