import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Task, TaskSpec } from '../../src/model/index.ts';
import { apiCallOk } from '../../test/support/api-call.ts';
import { rootArchive } from '../../test/support/busybox.ts';
import { succeed, waitFor } from '../../test/support/command.ts';
import { buildArchive, dockerSaveArchive } from '../../test/support/images/archive.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const NODES = 3;
const BASE_BYTES = 500e6;
const LAST_LAYER_BYTES = 1e6;
const TIMEOUT_MS = 600_000;

const randomLayer = (name: string, sizeBytes: number) => buildArchive([{ name, body: randomBytes(sizeBytes) }]);

/** Measures the time from the start of `ruche image upload` until the image runs on every node. */
export const bench: Bench = {
  name: 'images',
  description:
    'upload a 500 MB image with a new last layer, and run it on 3 managers; baseline: all of its layers are new',
  async *run({ quick, signal }) {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-images-'));
    const swarm = await LabSwarm.up(`bench-${process.pid}`, { managers: NODES, workers: 0 }, '--separate-images');
    try {
      const socket = swarm.socketOf('node1');
      const options = { env: { DOCKER_HOST: `unix://${socket}` }, timeoutMs: TIMEOUT_MS };
      const file = join(directory, 'image.tar');
      const runsEverywhere = async (image: string) => {
        const tasks = (await apiCallOk(socket, 'GET', '/tasks')) as ReadonlyArray<Task & { Spec: TaskSpec }>;
        const running = tasks.filter(({ Status }) => Status.State === 'running');
        return running.filter(({ Spec }) => Spec.ContainerSpec?.Image === image).length === NODES;
      };
      let version = 0;
      let base = randomLayer('base', BASE_BYTES);
      const release = async (): Promise<number> => {
        const image = `app:${++version}`;
        const layers = [await rootArchive(), base, randomLayer('app', LAST_LAYER_BYTES)];
        await writeFile(file, dockerSaveArchive([image], layers).archive, { flush: true });
        const create = `create --name app --mode global --stop-signal KILL --update-parallelism 0 -dq --no-resolve-image`;
        const command =
          version === 1 ? `${create} ${image} /bin/sleep 9999` : `update -dq --no-resolve-image --image ${image} app`;
        return await timed(async () => {
          await succeed(process.execPath, ['dist/ruche.mjs', 'image', 'upload', file], options);
          await succeed('docker', ['service', ...command.split(' ')], options);
          await waitFor(`${image} runs on all nodes`, () => runsEverywhere(image), TIMEOUT_MS);
        });
      };
      const releaseWithNewBase = () => {
        base = randomLayer('base', BASE_BYTES);
        return release();
      };
      await release();
      const runs = { measure: release, baseline: releaseWithNewBase };
      const { samples, baseline } = await alternate(quick ? 1 : 4, runs, signal);
      if (samples.length > 0) yield summarize({ bench: 'images', case: 'last layer', unit: 'ms' }, samples, baseline);
    } finally {
      await swarm.down();
      await rm(directory, { recursive: true });
    }
  },
};
