// Builds the same Dockerfiles on the embedded engine and on Docker 26 with BuildKit. The tests build on each other.
// docs/reference/builds.md lists the known differences, which the scenarios avoid.
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { readTar } from '../../../src/images/tar/reader.ts';
import { run, succeed } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import {
  REFERENCE_DOCKER_TIMEOUT_MS,
  requiresReferenceDocker,
  startReferenceDocker,
} from '../../support/reference-docker.ts';
import { generateBuild } from './build-generator.ts';
import {
  CACHE_CHANGES,
  CACHE_DOCKERFILE,
  CONTEXT_SCRIPT,
  DIFFERENCES,
  FAILURES,
  SCENARIOS,
  SERVER,
} from './build-scenarios.ts';

const BUILD_TIMEOUT_MS = 240_000;
/** The mount points of a container, which the engines create in different ways. */
const MOUNT_POINTS = /^(\.dockerenv|dev|proc|sys|etc\/(hosts|hostname|resolv\.conf|mtab)?$)/;
const CONFIG_FIELDS =
  'User ExposedPorts Env Entrypoint Cmd Volumes WorkingDir Labels StopSignal Healthcheck OnBuild Shell';
const MAX_TEXT_BYTES = 2000;
const SEEDS =
  process.env.SEED?.split(',').map(Number) ??
  Array.from({ length: process.env.SOAK ? 40 : 4 }, (_, index) => index + 1);

/** Serves its working directory. BuildKit rejects the 304 responses of busybox httpd, which have no ETag. */
const FILE_SERVER = `const base = new URL('http://${SERVER}');
http.createServer((request, response) => {
  const path = '.' + new URL(request.url, base).pathname;
  if (!fs.existsSync(path)) return response.writeHead(404).end();
  response.setHeader('last-modified', fs.statSync(path).mtime.toUTCString()).end(fs.readFileSync(path));
}).listen(base.port, base.hostname)`;

/** One engine, driven by the docker CLI. */
class Engine {
  readonly #env: Readonly<Record<string, string>>;
  readonly #exportPath: string;

  constructor(env: Readonly<Record<string, string>>, exportPath: string) {
    this.#env = env;
    this.#exportPath = exportPath;
  }

  docker(args: readonly string[], input?: string | Buffer) {
    return run('docker', args, { env: this.#env, timeoutMs: BUILD_TIMEOUT_MS, ...(input !== undefined && { input }) });
  }

  async succeed(args: readonly string[], input?: string | Buffer): Promise<string> {
    const { status, stdout, stderr } = await this.docker(args, input);
    if (status !== 0)
      throw new Error(`docker ${args.join(' ')} failed on ${this.#env.DOCKER_HOST}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Returns an image's configuration, its files, and what its command does. */
  async observe(image: string) {
    const [{ Config, Author }] = JSON.parse(await this.succeed(['image', 'inspect', image]));
    const isSet = (field: string) => Config[field] && Object.keys(Config[field]).length > 0;
    const fields = CONFIG_FIELDS.split(' ').filter(isSet);
    const container = await this.succeed(['create', '--network=none', '--no-healthcheck', image]);
    await this.succeed(['export', '--output', this.#exportPath, container]);
    const { status, stdout } = await this.docker(['start', '--attach', container]);
    return {
      // BuildKit spells out the default directory.
      config: { WorkingDir: '/', ...Object.fromEntries(fields.map((field) => [field, Config[field]])) },
      author: Author ?? '',
      files: await describeFiles(this.#exportPath),
      command: { status, stdout },
    };
  }
}

async function describeFiles(archive: string): Promise<Record<string, string>> {
  const files: Record<string, string> = {};
  for await (const { header, body } of readTar(createReadStream(archive))) {
    if (MOUNT_POINTS.test(header.name)) continue;
    const bytes = Buffer.concat(await Array.fromAsync(body()));
    const content = bytes.length > MAX_TEXT_BYTES ? createHash('sha256').update(bytes).digest('hex') : bytes.toString();
    const { kind, mode, uid, gid, linkName, deviceMajor, deviceMinor } = header;
    files[header.name] =
      `${kind} ${mode.toString(8)} ${uid}:${gid} ${deviceMajor},${deviceMinor} ${linkName}${content}`;
  }
  return files;
}

describe('builds match BuildKit', { ...requiresReferenceDocker, timeout: BUILD_TIMEOUT_MS }, () => {
  const cleanup = new AsyncDisposableStack();
  let ours: Engine;
  let theirs: Engine;
  let context: string;
  const onBoth = <T>(action: (engine: Engine) => Promise<T>) => Promise.all([action(ours), action(theirs)]);
  const inContext = (script: string) => succeed('sh', ['-c', `cd "$0" && ${script}`, context]);
  const writeDockerfile = (text: string) => writeFile(join(context, 'Dockerfile'), text);

  beforeAll(async () => {
    const network = await NetworkNamespace.create();
    const fixture: DaemonFixture = await createDaemonFixture('embedded', { network });
    cleanup.defer(fixture.dispose);
    const { dockerd, env } = await startReferenceDocker('builds', network);
    cleanup.defer(() => dockerd.stop());
    const { socket, directory } = fixture.daemon;
    ours = new Engine(
      { DOCKER_BUILDKIT: '0', DOCKER_HOST: `unix://${socket}`, DOCKER_CONTEXT: '' },
      join(directory, 'ours.tar'),
    );
    theirs = new Engine(env, join(directory, 'theirs.tar'));
    context = join(directory, 'context');
    await mkdir(context);
    await inContext(CONTEXT_SCRIPT);
    const httpd = [process.execPath, '-e', FILE_SERVER];
    const server = spawn('nsenter', [`--net=/run/netns/${network.name}`, ...httpd], { cwd: context, stdio: 'ignore' });
    cleanup.defer(() => void server.kill());
  }, REFERENCE_DOCKER_TIMEOUT_MS);

  afterAll(() => cleanup.disposeAsync());

  test('the reference is Docker 26, and it builds and runs Compose projects', requiresMicromamba, async () => {
    expect(await theirs.succeed(['version', '--format={{.Client.Version}} {{.Server.Version}}'])).toMatch(
      /^26\.\S+ 26\./,
    );
    await writeDockerfile('FROM busybox\nCOPY --link b.txt /\nCMD echo copied $(cat /b.txt)');
    const project = JSON.stringify({ services: { app: { build: context, network_mode: 'none' } } });
    expect(await theirs.succeed(['compose', '-p', 'reference', '-f', '-', 'up'], project)).toContain('copied b');
  });

  test.for(SCENARIOS)('builds the same image: $name', async ({ name, dockerfile, flags = [] }) => {
    await writeDockerfile(dockerfile);
    const [actual, expected] = await onBoth(async (engine) => {
      await engine.succeed(['build', '--tag', name, ...flags, context]);
      return await engine.observe(name);
    });
    expect(actual).toEqual(expected);
  });

  test.for(SEEDS)(
    'builds the same image from a generated Dockerfile, and again after a change: seed %i',
    async (seed) => {
      const { dockerfile, change } = await generateBuild(seed);
      const directory = `${context}-${seed}`;
      await succeed('cp', ['-a', context, directory]);
      await writeFile(join(directory, 'Dockerfile'), dockerfile);
      for (const { script = '', flags = [] } of [{}, change]) {
        await inContext(`cd ${directory}; ${script}`);
        const [actual, expected] = await onBoth(async (engine) =>
          engine.observe(await engine.succeed(['build', '-q', '--network=none', ...flags, directory])),
        );
        expect(actual, `${dockerfile}\n${script}${flags}`).toEqual(expected);
      }
    },
  );

  test.for(FAILURES)('fails on both: %j', async (dockerfile) => {
    await writeDockerfile(dockerfile);
    const [actual, expected] = await onBoth((engine) => engine.docker(['build', '--force-rm', context]));
    expect(expected.status).not.toBe(0);
    expect(actual.status, actual.stderr).not.toBe(0);
    expect(actual.stderr).toMatch(/build failed: |is not supported|returned a non-zero code/);
  });

  test.for(DIFFERENCES)('differs as the guide says: $steps', async (difference) => {
    await writeDockerfile(`FROM busybox\n${difference.steps}`);
    const outputs = await onBoth(async (engine) => {
      const { status, stdout } = await engine.docker(['build', '-q', context]);
      return status === 0 ? await engine.succeed(['run', '--rm', '--network=none', stdout.trim()]) : undefined;
    });
    expect(outputs).toEqual([difference.ours, difference.theirs]);
  });

  test('uses an archive as it is, except for an ignored Dockerfile', async () => {
    await writeDockerfile('FROM busybox\nCOPY . /all');
    const archive = `${context}.tar.gz`;
    await succeed('tar', ['-C', context, '-czf', archive, '.']);
    const input = Buffer.concat(await Array.fromAsync(createReadStream(archive)));
    const { files } = await ours.observe(await ours.succeed(['build', '-q', '-'], input));
    expect(files).toHaveProperty(['all/ignored/x']);
    expect(files).not.toHaveProperty(['all/Dockerfile']);
  });

  // The CLI appends such a Dockerfile to the archive, and it omits the padding and the end marker.
  test.for(['a file', 'standard input'])('reads a Dockerfile outside of the context from %s', async (source) => {
    const dockerfile = 'FROM busybox\nCOPY . /all';
    await writeDockerfile(dockerfile);
    const [file, input] = source === 'a file' ? [join(context, 'Dockerfile'), undefined] : ['-', dockerfile];
    const [actual, expected] = await onBoth(async (engine) =>
      engine.observe(await engine.succeed(['build', '-q', '--file', file, join(context, 'tree')], input)),
    );
    expect(actual).toEqual(expected);
  });

  describe('the cache', () => {
    /** The random values that each engine has produced, in the order of their first appearance. */
    const stamps = new Map<Engine, string[]>();
    const buildBase = (steps: string) =>
      onBoth((engine) => engine.succeed(['build', '--tag=cache-base', '-'], `FROM busybox\n${steps}`));

    beforeAll(async () => {
      await writeDockerfile(CACHE_DOCKERFILE);
      await buildBase('ENV MODE=old');
    });

    test.for([{ name: 'everything' }, ...CACHE_CHANGES])(
      'reuses the same steps after a change of $name',
      async ({ script, flags = [], base }: (typeof CACHE_CHANGES)[number]) => {
        if (script !== undefined) await inContext(script);
        if (base !== undefined) await buildBase(base);
        const [actual, expected] = await onBoth(async (engine) => {
          const observed = await engine.observe(
            await engine.succeed(['build', '-q', '--network=none', ...flags, context]),
          );
          const seen = stamps.get(engine) ?? [];
          stamps.set(engine, seen);
          for (const name of ['stamp-base', 'stamp-last']) {
            const stamp = observed.files[name] ?? expect.unreachable(`${name} is missing`);
            if (!seen.includes(stamp)) seen.push(stamp);
            observed.files[name] = `stamp ${seen.indexOf(stamp)}`;
          }
          return observed;
        });
        expect(actual).toEqual(expected);
      },
    );

    test('notices new content with the same size and time, which BuildKit misses', async () => {
      await inContext('cp -p dir/sub/g old; echo i > dir/sub/g; touch -r old dir/sub/g');
      const image = await ours.succeed(['build', '-q', '--network=none', context]);
      expect(await ours.succeed(['run', '--rm', '--network=none', image, 'cat', '/dir/sub/g'])).toBe('i');
    });
  });
});
