import { expect, onTestFinished } from 'vitest';
import { engineVersion } from '../../src/api/index.ts';
import type { Node, Task } from '../../src/model/index.ts';
import { apiCallOk } from './api-call.ts';
import { run, succeed } from './command.ts';
import { lab } from './lab.ts';
import { LabSwarm } from './lab-swarm.ts';
import { nodeOf } from './previous-release.ts';

export interface Release {
  readonly version: string;
  readonly program: string;
}

/** A lab that starts with the old release. It is removed when the test ends. */
export async function startOldCluster(oldRelease: Release, newRelease: Release, managers: number, workers: number) {
  const name = `upgrade${managers}-${process.pid}`;
  const runLab = ({ program }: Release, ...args: string[]) =>
    succeed(nodeOf(program), [program, 'lab', ...args, '--lab', name], { timeoutMs: 180_000 });
  onTestFinished(async () => void (await lab(['down', '--lab', name])), 60_000);
  await runLab(oldRelease, 'up', '--managers', String(managers), '--workers', String(workers), '--memory', '1g');
  const swarm = await LabSwarm.attach(name);
  const environment = (host: string) => ({ env: { DOCKER_HOST: `unix://${swarm.socketOf(host)}` } });
  const ruche = (...args: string[]) => succeed(process.execPath, [newRelease.program, ...args], environment('node1'));

  /** Returns the version of a host, as one manager knows it. */
  const versionOf = async (host: string, manager: string) => {
    const node = (await apiCallOk(swarm.socketOf(manager), 'GET', `/nodes/${host}`)) as Node;
    return node.Status.State === 'ready' ? node.Description?.Engine?.EngineVersion : node.Status.State;
  };
  return {
    swarm,
    runLab,
    ruche,
    /** Runs the docker CLI, and returns its exit code and messages. The arguments are separated by spaces. */
    docker: (host: string, line: string) => run('docker', line.split(' '), environment(host)),
    dockerOk: (host: string, line: string) => succeed('docker', line.split(' '), environment(host)),
    /** Restarts a host with a release, and waits until every manager serves requests and knows the new version. */
    async install(release: Release, host: string): Promise<void> {
      await runLab(release, 'restart', host);
      for (const manager of swarm.managers)
        await expect.poll(() => versionOf(host, manager), { timeout: 60_000 }).toBe(engineVersion(release.version));
    },
    /** Returns the feature level that node1 reports. It must run the new release. */
    async featureLevel(): Promise<number> {
      const status = await apiCallOk(swarm.socketOf('node1'), 'GET', '/ruche/v1/status');
      return (status as { readonly FeatureLevel: number }).FeatureLevel;
    },
  };
}

export async function runningTaskIds(swarm: LabSwarm): Promise<readonly string[]> {
  const tasks = (await apiCallOk(swarm.socketOf('node1'), 'GET', '/tasks')) as readonly Task[];
  return tasks
    .filter(({ Status }) => Status.State === 'running')
    .map(({ ID }) => ID)
    .sort();
}
