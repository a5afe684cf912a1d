import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, readFile, readlink, writeFile } from 'node:fs/promises';
import { request as httpRequest, type Server } from 'node:http';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createDockerProxy } from '../../../src/api/docker/proxy/index.ts';
import { engineRoutes } from '../../../src/api/engine-routes.ts';
import { standardHeaders } from '../../../src/api/http/response-writer.ts';
import { route } from '../../../src/api/http/route.ts';
import { Router } from '../../../src/api/http/router.ts';
import { createHttpServer } from '../../../src/api/http/server.ts';
import { EngineConnection, parseEngineAddress } from '../../../src/engine/docker/index.ts';
import { type Dockerd, dockerdMajor, requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { skipUnless } from '../../support/skip.ts';

const run = promisify(execFile);

const isOldEngine = (await dockerdMajor(SYSTEM_DOCKER)) < 23;
const requiresOldEngine = skipUnless(isOldEngine, 'requires Docker Engine 20.10');

/** CLI 28 uses API 1.50 and dockerd 20.10 uses API 1.41, so the proxy must translate every CLI command. */
describe('the Docker CLI through the proxy to an older engine', requiresDockerd, () => {
  let dockerd: Dockerd;
  let connection: EngineConnection;
  let server: Server;
  let host: string;
  const stopping = new AbortController();

  beforeAll(async () => {
    dockerd = await startDockerd('proxy', undefined, SYSTEM_DOCKER);
    connection = new EngineConnection(parseEngineAddress(dockerd.socket));
    const pong = () => ({ kind: 'text', status: 200, text: 'OK', headers: { Swarm: 'inactive' } }) as const;
    const router = new Router([
      route('GET /_ping', 'system', 'read', pong),
      route('HEAD /_ping', 'system', 'read', pong),
      ...engineRoutes(createDockerProxy(connection)),
    ]);
    const logged: unknown[] = [];
    const log = { warn: (fields: unknown) => logged.push(fields), error: (fields: unknown) => logged.push(fields) };
    const standard = standardHeaders('0.0.0');
    server = createHttpServer({
      router,
      middleware: [],
      transport: { kind: 'unix' },
      log,
      standard,
      stopping: stopping.signal,
    });
    host = join(dockerd.directory, 'api.sock');
    server.listen(host);
    await once(server, 'listening');
  });
  afterAll(async () => {
    stopping.abort();
    server?.closeAllConnections();
    server?.close();
    await connection?.close();
    await dockerd?.stop();
  });

  const spawnOptions = () => ({
    env: { ...process.env, DOCKER_HOST: `unix://${host}`, DOCKER_CONFIG: dockerd.directory },
  });
  const docker = async (...args: string[]) =>
    (await run('docker', args, { ...spawnOptions(), timeout: 30_000 })).stdout;
  const dockerFails = async (...args: string[]): Promise<string> => {
    try {
      await run('docker', args, { ...spawnOptions(), timeout: 30_000 });
    } catch (error) {
      return (error as { readonly stderr: string }).stderr;
    }
    throw new Error(`expected docker ${args.join(' ')} to fail, but it succeeded`);
  };
  /**
   * Runs a command in a terminal and types "hello" once the command prints `type`. Returns the output and the exit
   * code.
   */
  const typeHello = async (args: string): Promise<{ output: string; code: number | null }> => {
    const child = spawn('script', ['-qec', args, '/dev/null'], {
      ...spawnOptions(),
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    let output = '';
    let isTyped = false;
    for await (const chunk of child.stdout as AsyncIterable<Buffer>) {
      output += chunk.toString('utf8');
      if (!output.includes('type') || isTyped) continue;
      child.stdin.write('hello\n');
      isTyped = true;
    }
    const [code] = (await exited) as [number | null];
    return { output, code };
  };
  /** Runs a docker command with `input` on stdin and returns its stdout. */
  const dockerWithInput = async (input: string, ...args: string[]): Promise<string> => {
    const child = spawn('docker', args, { ...spawnOptions(), stdio: ['pipe', 'pipe', 'inherit'] });
    child.stdin.end(input);
    const chunks = await Array.fromAsync(child.stdout as AsyncIterable<Buffer>);
    return Buffer.concat(chunks).toString('utf8');
  };

  test('run, ps, inspect, logs and rm', async () => {
    expect(await docker('run', '--name', 'one', 'busybox', 'sh', '-c', 'echo out; echo err >&2')).toBe('out\n');
    expect(await docker('ps', '-a', '--format', '{{.Names}} {{.Image}}')).toBe('one busybox\n');
    expect(await docker('inspect', '--format', '{{.State.ExitCode}} {{.State.Status}}', 'one')).toBe('0 exited\n');
    expect(await docker('logs', 'one')).toBe('out\n');
    expect(await docker('logs', '--timestamps', '--tail', '1', 'one')).toMatch(/^(\d{4}-\d\d-\d\dT\S+ out\n)?$/);
    expect(await docker('rm', 'one')).toBe('one\n');
    expect(await dockerFails('inspect', 'one')).toContain('No such object: one');
  });

  test("docker run returns the container's exit code", async () => {
    await expect(run('docker', ['run', '--rm', 'busybox', 'sh', '-c', 'exit 9'], spawnOptions())).rejects.toMatchObject(
      {
        code: 9,
      },
    );
  });

  test('forwards stdin and its EOF to the container', async () => {
    const input = 'x'.repeat(3_000_000);
    expect(await dockerWithInput(input, 'run', '--rm', '-i', 'busybox', 'wc', '-c')).toBe('3000000\n');
  });

  test('exec forwards stdin, separates stdout from stderr, and returns the exit code', async () => {
    await docker('run', '-d', '--name', 'two', 'busybox', 'sleep', '600');
    expect(await dockerWithInput('a\nb\n', 'exec', '-i', 'two', 'sort', '-r')).toBe('b\na\n');
    expect(await docker('exec', 'two', 'sh', '-c', 'echo err >&2; echo out')).toBe('out\n');
    const failed = run('docker', ['exec', 'two', 'sh', '-c', 'exit 4'], spawnOptions());
    await expect(failed).rejects.toMatchObject({ code: 4 });
    expect(await dockerFails('exec', 'none', 'true')).toContain('No such container: none');
    expect(await docker('exec', '-d', 'two', 'touch', '/tmp/here')).toBe('');
    expect(await docker('exec', 'two', 'ls', '/tmp')).toBe('here\n');
  });

  test("exec with a TTY uses the client's terminal size", async () => {
    const readScript = 'sh -c "echo type; read x; echo got \\$x"';
    // This engine version receives the terminal size only after the start, so the script polls for it.
    const pollSizeScript = 'sh -c "until stty size 2>/dev/null | grep \'37 123\'; do :; done"';
    const args = `stty rows 37 cols 123; docker exec -it two ${pollSizeScript}; docker exec -it two ${readScript}`;
    const { output } = await typeHello(args);
    expect(output).toContain('37 123');
    expect(output).toContain('got hello');
  });

  test('run with a TTY forwards typed input and returns the exit code', async () => {
    const args = `docker run --rm -it busybox sh -c 'echo type; read x; echo got $x; exit 5'`;
    const { output, code } = await typeHello(args);
    expect(output).toContain('got hello');
    expect(code).toBe(5);
  });

  test('cp, stats, top, diff, pause, rename, update and kill', async () => {
    const file = join(dockerd.directory, 'file');
    await writeFile(file, 'content');
    await docker('cp', file, 'two:/tmp/file');
    await docker('cp', 'two:/tmp/file', `${file}-back`);
    expect(await readFile(`${file}-back`, 'utf8')).toBe('content');
    expect(await docker('stats', '--no-stream', '--format', '{{.Name}}', 'two')).toBe('two\n');
    expect(await docker('top', 'two')).toContain('sleep 600');
    expect(await docker('diff', 'two')).toContain('A /tmp/file');
    await docker('pause', 'two');
    expect(await docker('ps', '--filter', 'status=paused', '--format', '{{.Names}}')).toBe('two\n');
    await docker('unpause', 'two');
    await docker('update', '--memory', '64m', '--memory-swap', '64m', 'two');
    await docker('rename', 'two', 'three');
    await docker('kill', 'three');
    expect(await docker('wait', 'three')).toBe('137\n');
    await docker('rm', 'three');
  });

  test('images are tagged, listed, saved, loaded, imported, built and removed', async () => {
    await docker('tag', 'busybox', 'mine:1');
    expect(await docker('images', '--format', '{{.Repository}}:{{.Tag}}', 'mine')).toBe('mine:1\n');
    const archive = join(dockerd.directory, 'mine.tar');
    await docker('save', '-o', archive, 'mine:1');
    await docker('rmi', 'mine:1');
    expect(await docker('load', '-i', archive)).toContain('Loaded image: mine:1');
    expect(await docker('image', 'inspect', '--format', '{{.Os}}', 'mine:1')).toBe('linux\n');
    expect(await docker('history', '--format', '{{.Comment}}', 'mine:1')).toContain('Imported');
    const folder = join(dockerd.directory, 'context');
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, 'Dockerfile'), 'FROM busybox\nRUN echo built > /built\nCMD cat /built\n');
    await run('docker', ['build', '-t', 'built:1', folder], {
      ...spawnOptions(),
      env: { ...spawnOptions().env, DOCKER_BUILDKIT: '0' },
    });
    expect(await docker('run', '--rm', 'built:1')).toBe('built\n');
    await docker('rmi', 'mine:1', 'built:1');
    expect(await dockerFails('rmi', 'mine:1')).toContain('No such image: mine:1');
    expect(await dockerFails('pull', 'registry.invalid/nothing:1')).toContain('registry.invalid');
  });

  test('creates, lists and removes volumes, and never prunes more than the client requested', async () => {
    expect(await docker('volume', 'create', 'data')).toBe('data\n');
    expect(await docker('volume', 'ls', '-q')).toBe('data\n');
    if (isOldEngine) expect(await dockerFails('volume', 'prune', '-f')).toContain('requires Docker Engine API 1.42');
    else await docker('volume', 'prune', '-f');
    expect(await docker('volume', 'ls', '-q')).toBe('data\n');
    expect(await docker('volume', 'prune', '-f', '--all')).toContain('data');
    expect(await docker('system', 'df')).toContain('Images');
  });

  test(
    'rejects a field that the engine is too old to support and names it in the error',
    requiresOldEngine,
    async () => {
      const health = ['--health-cmd', 'true', '--health-start-interval', '1s'];
      expect(await dockerFails('run', ...health, 'busybox', 'true')).toContain(
        'Healthcheck.StartInterval requires Docker Engine API 1.44, but the engine on this node supports 1.41',
      );
    },
  );

  test('follows logs until the container exits', async () => {
    await docker(
      'run',
      '-d',
      '--name',
      'four',
      'busybox',
      'sh',
      '-c',
      'echo first; read x </dev/zero & sleep 0.4; echo last',
    );
    expect(await docker('logs', '-f', 'four')).toBe('first\nlast\n');
    await docker('rm', '-f', 'four');
  });

  test("closes the engine's log stream when a following client disconnects", async () => {
    await docker('run', '-d', '--name', 'five', 'busybox', 'sh', '-c', 'while :; do echo tick; sleep 0.05; done');
    const child = spawn('docker', ['logs', '-f', 'five'], { ...spawnOptions(), stdio: ['ignore', 'pipe', 'inherit'] });
    await once(child.stdout, 'data');
    expect(await openLogs(dockerd)).toBe(2);
    child.kill('SIGKILL');
    await expect.poll(() => openLogs(dockerd), { timeout: 10_000 }).toBe(1);
    await docker('rm', '-f', 'five');
  });

  test('uses the multiplexed-stream content type for clients of API 1.42 and later', async () => {
    await docker('run', '--name', 'six', 'busybox', 'echo', 'hi');
    const contentTypeFor = async (version: string) =>
      (await get(host, `/v${version}/containers/six/logs?stdout=1`)).type;
    expect(await contentTypeFor('1.50')).toBe('application/vnd.docker.multiplexed-stream');
    expect(await contentTypeFor('1.41')).not.toBe('application/vnd.docker.multiplexed-stream');
    await docker('rm', 'six');
  });

  test("image inspect returns the fields of the client's API version", async () => {
    const fields = async (version: string) =>
      Object.keys(JSON.parse((await get(host, `/v${version}/images/busybox/json`)).text));
    expect(await fields('1.41')).toEqual(expect.arrayContaining(['VirtualSize', 'ContainerConfig']));
    const newer = await fields('1.50');
    expect(newer).toContain('Size');
    expect(newer).not.toContain('VirtualSize');
    expect(newer).not.toContain('ContainerConfig');
  });

  test('returns 503 while the engine is down and recovers when it restarts', async () => {
    await dockerd.crash();
    const response = await get(host, '/v1.50/containers/json');
    expect(response.status).toBe(503);
    expect(JSON.parse(response.text).message).toContain('Cannot connect to the Docker Engine');
    await dockerd.restart();
    expect((await get(host, '/v1.50/containers/json')).status).toBe(200);
  });
});

interface HttpResponse {
  readonly status: number;
  readonly type: string | undefined;
  readonly text: string;
}

function get(socketPath: string, path: string): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    httpRequest({ socketPath, path, agent: false }, async (response) => {
      const chunks = await Array.fromAsync(response as AsyncIterable<Buffer>);
      const text = Buffer.concat(chunks).toString('utf8');
      resolve({ status: response.statusCode ?? 0, type: response.headers['content-type'], text });
    })
      .on('error', reject)
      .end();
  });
}

/** Returns the number of container log files that the engine has open: one per running container and one per reader. */
async function openLogs(dockerd: Dockerd): Promise<number> {
  const descriptors = `/proc/${dockerd.pid}/fd`;
  const targets = await Promise.all(
    (await readdir(descriptors)).map((name) => readlink(join(descriptors, name)).catch(() => 'already closed')),
  );
  return targets.filter((target) => target.endsWith('-json.log')).length;
}
