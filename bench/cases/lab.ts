import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { ensureLab, type Lab, planHosts, removeLab } from '../../src/lab/index.ts';
import { alternate, type Bench, timed } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const HOSTS = { managers: 3, workers: 5 } as const;
const program = [process.execPath, resolve('dist/ruche.mjs')];

/** Measures the time to start a local cluster, until all nodes have joined the swarm, and the time to remove it. */
export const bench: Bench = {
  name: 'lab',
  description:
    'start and remove a lab of 3 managers and 5 workers; baseline: eight processes that load the program and exit',
  async *run({ quick, progress, signal }) {
    const downTimes: number[] = [];
    const measure = async (): Promise<number> => {
      const up: { lab?: Lab } = {};
      const elapsedMs = await timed(async () => {
        up.lab = await startLab(progress, signal);
      });
      const { lab } = up;
      if (lab !== undefined) downTimes.push(await timed(() => removeLab(lab)));
      return elapsedMs;
    };
    const { samples, baseline } = await alternate(
      quick ? 2 : 8,
      { measure, baseline: () => timed(runVersionCommands) },
      signal,
    );
    if (samples.length === 0) return;
    yield summarize({ bench: 'lab', case: 'up', unit: 'ms' }, samples, baseline);
    yield summarize({ bench: 'lab', case: 'down', unit: 'ms' }, downTimes);
  },
};

function startLab(progress: (text: string) => void, signal: AbortSignal): Promise<Lab> {
  const hosts = planHosts(HOSTS.managers, HOSTS.workers);
  return ensureLab(
    { name: `bench-${process.pid}`, hosts, cpus: 0, memoryBytes: 0, isSwarm: true },
    { program, common: {}, signal, onProgress: (step, count, total) => progress(`${step} ${count}/${total}`) },
  );
}

async function runVersionCommands(): Promise<void> {
  const [command = '', ...args] = program;
  const children = Array.from({ length: HOSTS.managers + HOSTS.workers }, () =>
    spawn(command, [...args, 'version'], { stdio: 'ignore' }),
  );
  await Promise.all(children.map((child) => once(child, 'close')));
}
