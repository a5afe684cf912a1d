import { randomBytes } from 'node:crypto';
import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeed } from '../../test/support/command.ts';
import { REGISTRY, startRegistry } from '../../test/support/docker-registry.ts';
import { startDockerd } from '../../test/support/dockerd.ts';
import { createDaemonFixture } from '../../test/support/engines.ts';
import { NetworkNamespace } from '../../test/support/network-namespace.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const DOCKERFILE = 'FROM busybox\nRUN mkdir /app\nCOPY data /app/\nCMD ["cat", "/app/data"]\n';
const LAYER_BYTES = 16 << 20;

/** Each push has a new layer of 16 MiB. Ruche compresses it during the build, so the last case times both steps. */
export const bench: Bench = {
  name: 'build',
  description:
    "`docker build` and `docker push` on the embedded engine, with dockerd's classic builder as the baseline",
  async *run({ only = '', progress, quick, signal }) {
    await using cleanup = new AsyncDisposableStack();
    const network = await NetworkNamespace.create();
    const { daemon, dispose } = await createDaemonFixture('embedded', { network });
    cleanup.defer(dispose);
    const dockerd = await startDockerd('bench', network);
    cleanup.defer(() => dockerd.stop());
    cleanup.defer(await startRegistry(network, 'open'));
    const context = await mkdtemp(join(daemon.directory, 'context-'));
    await writeFile(join(context, 'Dockerfile'), DOCKERFILE);
    await writeFile(join(context, 'data'), 'hello');
    const docker = (socket: string, ...args: string[]) =>
      timed(() => succeed('docker', ['-H', `unix://${socket}`, ...args], { env: { DOCKER_BUILDKIT: '0' } }));
    const build = (socket: string) => docker(socket, 'build', '-t', `${REGISTRY}/app`, context);
    const release = async (socket: string) => {
      await writeFile(join(context, 'data'), randomBytes(LAYER_BYTES / 2).toString('hex'));
      return { buildMs: await build(socket), pushMs: await docker(socket, 'push', `${REGISTRY}/app`) };
    };
    const cases: Record<string, (socket: string) => Promise<number>> = {
      'cached rebuild': build,
      'uncached build': (socket) => docker(socket, 'build', '--no-cache', context),
      push: async (socket) => (await release(socket)).pushMs,
      'build and push': (socket) => release(socket).then(({ buildMs, pushMs }) => buildMs + pushMs),
    };
    for (const [name, measure] of Object.entries(cases).filter(([name]) => name.includes(only))) {
      progress(name);
      const pair = { measure: () => measure(daemon.socket), baseline: () => measure(dockerd.socket) };
      const { samples, baseline } = await alternate(quick ? 4 : 20, pair, signal);
      if (signal.aborted) return;
      yield summarize({ bench: 'build', case: name, unit: 'ms' }, samples, baseline);
    }
  },
};
