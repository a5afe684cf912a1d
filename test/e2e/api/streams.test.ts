// Every kind of stream must behave the same on every transport and engine.
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { apiCallOk } from '../../support/api-call.ts';
import { type CommandOptions, run, waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { hasDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, type EngineKind, engineKinds } from '../../support/engines.ts';
import { engineIndependent, skipUnless } from '../../support/skip.ts';
import { prepareTls, SSHD, sshTransport, type Transport, unixTransport } from '../../support/transports.ts';

/** Debian's CLI has a built-in BuildKit client. Later versions need the buildx plugin. */
const BUILDKIT_CLI = '/usr/bin/docker';
/** More bytes than the buffers on the path can hold. */
const LARGE_BYTES = 4_000_000;
const HTTP2_PREFACE = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';
const ECHO_LINES = 'echo ready; while read -r line; do echo "got $line $(stty size)."; done';

/** A client of one daemon over one transport. The daemon has a running container named `box`. */
class Client {
  readonly engine: EngineKind;
  readonly daemon: Daemon;
  readonly transport: Transport;

  constructor(engine: EngineKind, daemon: Daemon, transport: Transport) {
    this.engine = engine;
    this.daemon = daemon;
    this.transport = transport;
  }

  docker(args: readonly string[], options: CommandOptions = {}) {
    return this.daemon.docker(args, { ...options, env: { ...this.transport.env, ...options.env } });
  }

  /** Runs the docker CLI on a terminal. */
  inTerminal(line: string): Conversation {
    const env = { ...process.env, ...this.transport.env };
    const child = spawn('script', ['-qefc', `docker ${line}`, '/dev/null'], {
      env,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    return new Conversation(child.stdout, child.stdin);
  }

  /** Sends a request on a raw connection and returns that connection once the headers of the response have arrived. */
  async open(request: string, body = '', upgrade = ''): Promise<Conversation> {
    const socket = this.transport.connect().on('error', () => socket.destroy());
    onTestFinished(() => void socket.destroy());
    const headers = [
      ...['Host: docker', 'Content-Type: application/json', `Content-Length: ${body.length}`],
      ...(upgrade === '' ? [] : ['Connection: Upgrade', `Upgrade: ${upgrade}`]),
    ];
    const conversation = new Conversation(socket, socket);
    await conversation.send(`${request} HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n${body}`, '\r\n\r\n');
    return conversation;
  }

  /** Starts `ECHO_LINES` on a TTY through the API, and returns the exec's ID and stream. */
  async execWithTty(DetachKeys = ''): Promise<{ id: string; stream: Conversation }> {
    const create = { Cmd: ['sh', '-c', ECHO_LINES], Tty: true, AttachStdin: true, AttachStdout: true, DetachKeys };
    const { Id } = (await apiCallOk(this.daemon.socket, 'POST', '/containers/box/exec', create)) as { Id: string };
    const stream = await this.open(`POST /exec/${Id}/start`, '{"Tty":true}', 'tcp');
    await stream.send('', 'ready');
    return { id: Id, stream };
  }
}

class Conversation {
  received = '';
  readonly ended: Promise<unknown>;
  readonly #input: Writable;

  constructor(output: NodeJS.ReadableStream, input: Writable) {
    this.#input = input;
    output.on('data', (chunk: Buffer) => {
      this.received += chunk.toString('latin1');
    });
    this.ended = new Promise((resolve) => output.once('end', resolve).once('close', resolve));
  }

  /** Sends `text` and waits until `expected` has been received. */
  async send(text: string, expected: string): Promise<void> {
    this.#input.write(text, 'latin1');
    await expect.poll(() => this.received).toContain(expected);
  }

  /** Ends the input and waits for the end of the output. */
  async halfClose(): Promise<void> {
    this.#input.end();
    await this.ended;
  }

  /** Sends `text` and waits for the end of the output. */
  async sendLast(text: string): Promise<void> {
    this.#input.write(text, 'latin1');
    await this.ended;
  }
}

const uniqueName = () => `n${randomBytes(6).toString('hex')}`;

const cases: Readonly<Record<string, (client: Client) => Promise<void>>> = {
  'exec without input returns late output on both streams and the exit code': async (client) => {
    const result = await client.docker(['exec', 'box', 'sh', '-c', 'sleep 0.2; echo out; echo err >&2; exit 3']);
    expect(result).toEqual({ status: 3, stdout: 'out\n', stderr: 'err\n' });
  },
  'exec passes large input and returns output that follows the half-close': async (client) => {
    const input = 'all work and no play\n'.repeat(LARGE_BYTES / 20);
    const { status, stdout } = await client.docker(['exec', '-i', 'box', 'sh', '-c', 'cat; echo end; exit 4'], {
      input,
    });
    expect([status, stdout.length, stdout === `${input}end\n`]).toEqual([4, input.length + 4, true]);
  },
  'run passes input and returns output that follows the half-close, and the exit code': async (client) => {
    const command = ['run', '--rm', '-i', '--network=none', 'busybox', 'sh', '-c', 'cat; echo err >&2; exit 5'];
    expect(await client.docker(command, { input: 'in\n' })).toEqual({ status: 5, stdout: 'in\n', stderr: 'err\n' });
  },
  'exec with a TTY can be resized, and the default detach keys end the stream': async (client) => {
    const { id, stream } = await client.execWithTty();
    expect((await client.open(`POST /exec/${id}/resize?h=31&w=97`)).received).toMatch(/^HTTP\/1.1 20[01]/);
    await waitFor('the terminal has the new size', async () => {
      await stream.send('size\n', 'got size');
      return stream.received.includes('got size 31 97.');
    });
    await stream.sendLast('\x10\x11');
  },
  'exec with custom detach keys passes the default keys to the process': async (client) => {
    const { stream } = await client.execWithTty('ctrl-x');
    await stream.send('\x10\x11a\n', 'got \x10a');
    await stream.sendLast('\x18');
  },
  'detaching the CLI from exec leaves the process running': async (client) => {
    const file = `/tmp/${uniqueName()}`;
    const script = `echo ready; until [ -e ${file} ]; do sleep 0.1; done; echo ignored; rm ${file}`;
    const terminal = client.inTerminal(`exec -it box sh -c '${script}'`);
    await terminal.send('', 'ready');
    await terminal.sendLast('\x10\x11');
    await client.daemon.dockerOk([
      'exec',
      'box',
      'sh',
      '-c',
      `touch ${file}; while [ -e ${file} ]; do sleep 0.1; done`,
    ]);
  },
  'attach with a TTY can be resized, detached and attached again': async (client) => {
    const id = await client.daemon.dockerOk(['run', '-dit', '--network=none', 'busybox', 'sh', '-c', ECHO_LINES]);
    const attach = `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1`;
    const first = await client.open(`${attach}&detachKeys=ctrl-x`, '', 'tcp');
    await first.send('one\n', 'got one');
    await client.open(`POST /containers/${id}/resize?h=32&w=98`);
    await first.sendLast('\x18');
    await (await client.open(attach, '', 'tcp')).send('two\n', 'got two 32 98.');
  },
  'attach ends with its input if the container keeps stdin open': async (client) => {
    const id = await client.daemon.dockerOk(['run', '-di', '--network=none', 'busybox', 'cat']);
    const attach = `POST /containers/${id}/attach?stream=1&stdin=1&stdout=1`;
    for (const line of ['one\n', 'two\n']) {
      const stream = await client.open(attach, '', 'tcp');
      await stream.send(line, line);
      await stream.halfClose();
    }
  },
  'logs --follow returns both streams and ends with the container': async (client) => {
    const script = 'echo out; sleep 0.3; echo err >&2';
    const id = await client.daemon.dockerOk(['run', '-d', '--network=none', 'busybox', 'sh', '-c', script]);
    expect(await client.docker(['logs', '-f', id])).toEqual({ status: 0, stdout: 'out\n', stderr: 'err\n' });
  },
  'cp copies a large file in both directions': async (client) => {
    const [file, bytes] = [join(client.daemon.directory, uniqueName()), randomBytes(LARGE_BYTES)];
    await writeFile(file, bytes);
    expect(await client.docker(['cp', file, 'box:/tmp/copy'])).toMatchObject({ status: 0 });
    expect(await client.docker(['cp', 'box:/tmp/copy', `${file}.back`])).toMatchObject({ status: 0 });
    expect((await readFile(`${file}.back`)).equals(bytes)).toBe(true);
  },
  'events arrive while the stream is open': async (client) => {
    const events = await client.open('GET /events');
    const name = uniqueName();
    await apiCallOk(client.daemon.socket, 'POST', '/volumes/create', { Name: name });
    await events.send('', name);
  },
  'builds work, but the embedded engine rejects BuildKit': async (client) => {
    const context = await mkdtemp(join(client.daemon.directory, 'build-'));
    const tag = uniqueName();
    await writeFile(join(context, 'Dockerfile'), `FROM scratch\nCOPY Dockerfile /${tag}\n`);
    for (const DOCKER_BUILDKIT of ['0', '1']) {
      const env = { ...client.transport.env, DOCKER_BUILDKIT, DOCKER_CONFIG: context };
      const result = await run(BUILDKIT_CLI, ['build', '-q', context], { env });
      if (client.engine === 'docker' || DOCKER_BUILDKIT === '0')
        expect(result).toMatchObject({ status: 0, stdout: expect.stringMatching(/^sha256:/) });
      else expect(result).toMatchObject({ status: 1, stderr: expect.stringMatching(/DOCKER_BUILDKIT=0|received 501/) });
    }
  },
  'the gRPC upgrade carries HTTP/2': async (client) => {
    const stream = await client.open('POST /grpc', '', 'h2c');
    expect(stream.received).toMatch(/^HTTP\/1.1 101/);
    // The server acknowledges the client's SETTINGS frame.
    await stream.send(HTTP2_PREFACE, '\0\0\0\x04\x01\0\0\0\0');
  },
};

describe.each(engineKinds)('the %s engine', (engine) => {
  describe('streams', skipUnless(hasDockerd && existsSync(SSHD), `requires root, Docker and ${SSHD}`), () => {
    let directory: string;
    let fixture: DaemonFixture;
    let transports: Record<'unix' | 'TLS' | 'SSH' | 'the socket of containers', Transport>;
    beforeAll(async () => {
      directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-streams-'));
      const tls = await prepareTls(directory);
      fixture = await createDaemonFixture(engine, { flags: tls.flags });
      const { daemon } = fixture;
      const port = await waitFor(
        'the port is logged',
        async () => /tcp:\/\/127\.0\.0\.1:(\d+)/.exec(daemon.output)?.[1],
      );
      const mount = ['-v', '/var/run/docker.sock:/docker.sock'];
      await daemon.dockerOk(['run', '-d', '--name=box', '--network=none', ...mount, 'busybox', 'sleep', '86400']);
      const pid = await daemon.dockerOk(['inspect', '-f', '{{.State.Pid}}', 'box']);
      transports = {
        unix: unixTransport(daemon.socket),
        TLS: tls.at(Number(port)),
        SSH: await sshTransport(directory, daemon.socket),
        'the socket of containers': unixTransport(`/proc/${pid}/root/docker.sock`),
      };
    });
    afterAll(async () => {
      await transports?.SSH.close?.();
      await fixture?.dispose();
      await rm(directory, { recursive: true });
    });

    describe.each(['unix', 'TLS', 'SSH', 'the socket of containers'] as const)('over %s', (name) => {
      // The other two transports are relays to the daemon's socket.
      const options = name === 'unix' || name === 'TLS' ? {} : engineIndependent(engine);
      for (const [title, check] of Object.entries(cases))
        test(title, options, () => check(new Client(engine, fixture.daemon, transports[name])));
    });

    test('open streams do not keep the daemon from stopping, and an interrupted exec does not report success', async () => {
      const { daemon } = fixture;
      const clients = Object.values(transports).map(({ env }) => {
        const command = ['exec', 'box', 'sh', '-c', 'echo ready; sleep 86400'];
        return spawn('docker', command, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'ignore'] });
      });
      const exits = Promise.all(clients.map(async (child) => (await once(child, 'exit'))[0]));
      await Promise.all(clients.map(({ stdout }) => once(stdout, 'data')));
      const status = await daemon.stop();
      await daemon.launch();
      expect(status).toBe(0);
      // The relay holds the last client's request until the daemon is back, and a Docker Engine still runs that exec.
      expect((await exits).slice(0, 3)).not.toContain(0);
    });
  });
});
