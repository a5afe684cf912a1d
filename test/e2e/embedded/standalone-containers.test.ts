import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { request } from 'node:http';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { killNow } from '../../../src/os/index.ts';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';

let fixture: DaemonFixture;
let daemon: Daemon;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  ({ daemon } = fixture);
});
afterAll(() => fixture?.dispose());
afterEach(() => daemon.clean());

const docker = (...args: string[]) => daemon.docker(args);
const ok = (...args: string[]) => daemon.dockerOk(args);
const listNames = () => ok('ps', '--all', '--format', '{{.Names}}');

/** A command that runs until SIGTERM, then prints "bye" and exits with code 7. */
const trapScript = ['sh', '-c', 'trap "echo bye; exit 7" TERM; echo up; sleep 9999 & wait'];

/** Collects container events from now on, formatted as `action name`. */
class Events {
  readonly #child: ChildProcess;
  #text = '';

  constructor(socket: string) {
    const format = '{{.Type}} {{.Action}} {{.Actor.Attributes.name}}{{.Actor.Attributes.exitCode}}';
    const args = ['events', '--since', String(Date.now() / 1000), '--format', format];
    this.#child = spawn('docker', args, { env: { ...process.env, DOCKER_HOST: `unix://${socket}` } });
    this.#child.stdout?.on('data', (chunk) => {
      this.#text += chunk;
    });
  }

  /** Waits for the event `last` and returns all container events received so far. */
  async waitForEvent(last: string): Promise<string[]> {
    const read = () => {
      const lines = this.#text.replaceAll('<no value>', '').split('\n');
      return lines.filter((line) => line.startsWith('container ')).map((line) => line.replace('container ', ''));
    };
    await waitFor(`the event ${last}`, async () => read().includes(last));
    return read();
  }

  async close(): Promise<void> {
    this.#child.kill('SIGKILL');
    if (this.#child.exitCode === null && this.#child.signalCode === null) await once(this.#child, 'exit');
  }
}

describe('docker run --rm', () => {
  let events: Events;
  beforeEach(() => {
    events = new Events(daemon.socket);
  });
  afterEach(() => events.close());

  test('returns all output and the exit code, and removes the container and its anonymous volumes', async () => {
    const script = 'seq 1 20000; echo last >&2; exit 3';
    const { status, stdout, stderr } = await docker(
      'run',
      '--rm',
      '--network',
      'none',
      '--name',
      'brief',
      '-v',
      '/data',
      'busybox',
      'sh',
      '-c',
      script,
    );
    expect({ status, stderr }).toEqual({ status: 3, stderr: 'last\n' });
    expect(stdout.split('\n').length).toBe(20_001);
    expect(await listNames()).toBe('');
    expect(await ok('volume', 'ls', '-q')).toBe('');
    expect(await events.waitForEvent('destroy brief')).toEqual([
      'create brief',
      'attach brief',
      'start brief',
      'die brief3',
      'destroy brief',
    ]);
  });

  test('loses no trailing output when several containers run concurrently', async () => {
    const runs = Array.from({ length: 6 }, () =>
      docker('run', '--rm', 'busybox', 'sh', '-c', 'seq 1 3000; printf end'),
    );
    for (const { status, stdout } of await Promise.all(runs))
      expect({ status, stop: stdout.slice(-8) }).toEqual({ status: 0, stop: '3000\nend' });
    expect(await listNames()).toBe('');
  });

  test('removes a container that fails to start', async () => {
    expect((await docker('run', '--rm', '--name', 'none', 'busybox', 'no-such-program')).status).toBe(127);
    await events.waitForEvent('destroy none');
    expect(await listNames()).toBe('');
  });

  test('keeps the container on restart, emits stop before destroy, and returns the exit code to a wait for removal', async () => {
    await ok('run', '-d', '--rm', '--name', 'kept', 'busybox', ...trapScript);
    await ok('restart', 'kept');
    expect(await listNames()).toBe('kept');
    const waited = daemon.call('POST', '/v1.41/containers/kept/wait?condition=removed');
    await ok('stop', 'kept');
    expect((await waited).body).toEqual({ StatusCode: 7 });
    expect(await events.waitForEvent('destroy kept')).toEqual([
      ...['create kept', 'start kept', 'kill kept', 'die kept7', 'stop kept', 'start kept', 'restart kept'],
      ...['kill kept', 'die kept7', 'stop kept', 'destroy kept'],
    ]);
  });

  test('removes exited and never-started containers when the daemon restarts, and keeps running ones', async () => {
    await ok('run', '-d', '--rm', '--name', 'stays', '-v', '/data', 'busybox', 'sleep', '1000');
    await ok('create', '--rm', '--name', 'made', 'busybox', 'true');
    await ok('run', '-d', '--rm', '--name', 'ends', '-v', '/data', 'busybox', 'sleep', '1000');
    const pid = Number(await ok('inspect', '--format', '{{.State.Pid}}', 'ends'));
    await daemon.kill();
    killNow(pid);
    await daemon.launch();
    expect(
      await waitFor('the exited container is removed', async () => (await listNames()) === 'stays' && 'stays'),
    ).toBe('stays');
    expect((await ok('volume', 'ls', '-q')).split('\n')).toHaveLength(1);
    await ok('kill', 'stays');
    await waitFor('all containers are removed', async () => (await listNames()) === '');
  });

  test('rejects a restart policy', async () => {
    const { stderr } = await docker('create', '--rm', '--restart', 'always', 'busybox', 'true');
    expect(stderr).toMatch(/cannot specify both --restart and --rm/);
    const HostConfig = { AutoRemove: true, RestartPolicy: { Name: 'always' } };
    const response = await daemon.call('POST', '/v1.41/containers/create', { Image: 'busybox', HostConfig });
    expect(response).toMatchObject({
      status: 400,
      body: { message: "can't create 'AutoRemove' container with restart policy" },
    });
  });
});

test("sets the client's terminal size before the process starts", async () => {
  const create = {
    Image: 'busybox',
    Cmd: ['sh', '-c', 'stty size; sleep 600'],
    Tty: true,
    HostConfig: { ConsoleSize: [33, 99], NetworkMode: 'none' },
  };
  const created = await daemon.call('POST', '/v1.50/containers/create?name=sized', create);
  expect(created.status, JSON.stringify(created.body)).toBe(201);
  await ok('start', 'sized');
  expect(await waitFor('the container has printed its terminal size', () => ok('logs', 'sized'))).toBe('33 99');
  const exec = { AttachStdout: true, Tty: true, ConsoleSize: [21, 77], Cmd: ['stty', 'size'] };
  const { body } = await daemon.call('POST', '/v1.50/containers/sized/exec', exec);
  const { Id } = body as { readonly Id: string };
  const started = await daemon.call('POST', `/v1.50/exec/${Id}/start`, { Tty: true });
  expect(String(started.body).trim()).toBe('21 77');
  await ok('rm', '-f', 'sized');
});

describe('docker run --log-driver none', () => {
  const none = ['run', '--rm', '--network', 'none', '--log-driver', 'none'];

  test('streams complete stdout and stderr, accepts input and stores no logs', async () => {
    const script = 'echo out; echo err >&2; seq 1 20000; exit 4';
    const { status, stdout, stderr } = await docker(...none, 'busybox', 'sh', '-c', script);
    expect({ status, stderr, length: stdout.split('\n').length }).toEqual({
      status: 4,
      stderr: 'err\n',
      length: 20_002,
    });
    const echoed = await daemon.docker([...none, '-i', 'busybox', 'sh', '-c', 'cat; echo over'], {
      input: 'one\ntwo\n',
    });
    expect(echoed.stdout).toBe('one\ntwo\nover\n');
    await ok('run', '-d', '--name', 'silent', '--log-driver', 'none', 'busybox', ...trapScript);
    expect((await docker('logs', 'silent')).stderr).toContain('does not support reading');
    expect((await docker('attach', '--help')).status).toBe(0);
  });

  test('delivers 10 MB to a slow client without loss', async () => {
    const child = spawn('docker', [...none, 'busybox', 'head', '-c', '10485760', '/dev/zero'], {
      env: { ...process.env, DOCKER_HOST: `unix://${daemon.socket}` },
    });
    let size = 0;
    for await (const chunk of child.stdout) {
      size += (chunk as Buffer).length;
      if (size < 1_000_000) await new Promise((resolve) => setTimeout(resolve, 20));
    }
    expect(size).toBe(10_485_760);
  });
});

test('supports the Docker CLI commands for standalone containers', async () => {
  expect((await daemon.docker(['run', '-i', '--name', 'in', 'busybox', 'cat'], { input: 'typed\n' })).stdout).toBe(
    'typed\n',
  );
  expect((await daemon.docker(['start', '-ai', 'in'], { input: 'again\n' })).stdout).toBe('again\n');
  expect(await ok('logs', 'in')).toBe('typed\nagain');
  const env = { DOCKER_HOST: `unix://${daemon.socket}` };
  const line = 'docker run -it --rm busybox sh -c "tty; exit 6"';
  const { run } = await import('../../support/command.ts');
  const terminal = await run('script', ['-qec', line, '/dev/null'], { env, input: { open: true } });
  expect(terminal).toMatchObject({ status: 6, stdout: expect.stringContaining('/dev/pts/') });

  await ok('run', '-d', '--name', 'web', 'busybox', ...trapScript);
  expect(await ok('exec', 'web', 'echo', 'within')).toBe('within');
  expect(await ok('top', 'web')).toContain('trap');
  expect(await ok('stats', '--no-stream', '--format', '{{.Name}} {{.PIDs}}', 'web')).toMatch(/^web [1-9]/);
  expect(await ok('ps', '-s', '--format', '{{.Names}} {{.Size}}')).toMatch(/^web .*virtual/);
  await ok('restart', 'web');
  const attached = docker('attach', '--no-stdin', 'web');
  const waited = docker('wait', 'web');
  await waitFor('the client has attached', async () =>
    (await ok('events', '--since', '1m', '--until', '0s')).includes('attach'),
  );
  await ok('stop', 'web');
  expect(await attached).toMatchObject({ status: 7, stdout: 'bye\n' });
  expect((await waited).stdout).toBe('7\n');
  expect((await ok('logs', 'web')).split('\n')).toEqual(['up', 'bye', 'up', 'bye']);
  await ok('start', 'web');
  await ok('kill', 'web');
  expect(await ok('inspect', '--format', '{{.State.Status}} {{.State.ExitCode}}', 'web')).toBe('exited 137');
  await ok('start', 'web');
  await ok('rm', '-f', 'web', 'in');
  expect(await listNames()).toBe('');
});

test('keeps a container paused across a daemon restart until it is unpaused or stopped', async () => {
  const flags = ['--health-cmd', 'true', '--health-interval', '100ms'];
  await ok(
    'run',
    '-d',
    '--name',
    'still',
    ...flags,
    'busybox',
    'sh',
    '-c',
    'trap "exit 7" TERM; while :; do echo x; sleep 0.1; done',
  );
  const lines = async () => (await ok('logs', 'still')).split('\n').length;
  const status = () => ok('ps', '-a', '--format', '{{.Status}}');
  await ok('pause', 'still');
  const before = await lines();
  expect(await status()).toMatch(/^Up .* \(Paused\)$/);
  expect((await docker('exec', 'still', 'true')).stderr).toContain('is paused');
  expect((await docker('pause', 'still')).stderr).toContain('is already paused');
  await daemon.kill();
  await daemon.launch();
  expect(await ok('inspect', '--format', '{{.State.Status}} {{.State.Running}}', 'still')).toBe('paused true');
  expect(await lines()).toBe(before);
  await ok('unpause', 'still');
  await waitFor('the container resumes its output', async () => (await lines()) > before);
  expect((await docker('unpause', 'still')).stderr).toContain('is not paused');
  await ok('pause', 'still');
  await ok('stop', 'still');
  expect(await status()).toMatch(/^Exited \(7\)/);
});

test('persists a rename across a daemon restart and frees the old name', async () => {
  await ok('run', '-d', '--name', 'first', 'busybox', 'sleep', '1000');
  await ok('create', '--name', 'other', 'busybox');
  expect((await docker('rename', 'first', 'other')).stderr).toContain('"/other" is already in use');
  expect((await docker('rename', 'first', 'a b')).stderr).toContain('Invalid container name');
  await ok('rename', 'first', 'second');
  await ok('create', '--name', 'first', 'busybox');
  await daemon.kill();
  await daemon.launch();
  expect((await listNames()).split('\n').sort()).toEqual(['first', 'other', 'second']);
  expect(await ok('inspect', '--format', '{{.State.Running}}', 'second')).toBe('true');
});

test('inspect shows the effective configuration', async () => {
  await ok('create', '--name', 'shown', '-v', '/data', 'busybox', 'true');
  const [{ HostConfig, Config }] = JSON.parse(await ok('inspect', 'shown'));
  expect(HostConfig).toMatchObject({
    ShmSize: 67_108_864,
    IpcMode: 'private',
    CgroupnsMode: expect.stringMatching(/^(host|private)$/),
    Runtime: 'runc',
    AutoRemove: false,
    MaskedPaths: expect.arrayContaining(['/proc/kcore']),
    ReadonlyPaths: expect.arrayContaining(['/proc/sys']),
  });
  expect(Config).toMatchObject({ AttachStdin: false, AttachStdout: true, Volumes: { '/data': {} } });
});

describe('attach', () => {
  test("rejects invalid detach keys with Docker's error messages", async () => {
    await ok('run', '-d', '--name', 'keys', 'busybox', ...trapScript);
    const attach = await daemon.call('POST', '/v1.41/containers/keys/attach?stream=1&detachKeys=ctrl-foo');
    expect(attach).toMatchObject({ status: 400, body: { message: 'Invalid detach keys (ctrl-foo) provided' } });
    const exec = { Cmd: ['true'], DetachKeys: 'ctrl-foo' };
    expect(await daemon.call('POST', '/v1.41/containers/keys/exec', exec)).toMatchObject({
      status: 400,
      body: { message: 'Invalid escape keys (ctrl-foo) provided' },
    });
    expect((await daemon.call('POST', '/v1.41/containers/keys/exec', { ...exec, DetachKeys: 'ctrl-p,a' })).status).toBe(
      201,
    );
  });

  test('streams the output in the response body when the connection is not upgraded', async () => {
    await ok('create', '--name', 'plain', 'busybox', 'sh', '-c', 'printf out; printf err >&2');
    const path = '/v1.41/containers/plain/attach?stream=1&stdout=1&stderr=1';
    const call = request({ socketPath: daemon.socket, method: 'POST', path });
    call.end();
    const [response] = await once(call, 'response');
    expect(response.headers['content-type']).toBe('application/vnd.docker.raw-stream');
    await ok('start', 'plain');
    let text = '';
    for await (const chunk of response) text += (chunk as Buffer).toString('latin1');
    expect(text).toContain('\x01\0\0\0\0\0\0\x03out');
    expect(text).toContain('\x02\0\0\0\0\0\0\x03err');
    expect((await daemon.call('POST', '/v1.41/containers/nobody/attach')).status).toBe(404);
  });
});
