/** A store with one service that has a continuous backup. The caller does the I/O of its jobs. */
import { type ChainIo, chainJobs } from '../../../src/control/data/chains/index.ts';
import { type LeaderJob, putIfUnchanged, repositoryUpdate } from '../../../src/control/index.ts';
import type { JobOutcome } from '../../../src/control/runtime/leader-job.ts';
import { backupChainId, DEFAULT_RETENTION, LEVEL_0_8, type ServiceId } from '../../../src/model/index.ts';
import { web } from './specs.ts';
import { World } from './world.ts';

export class ChainWorld extends World {
  readonly serviceId: ServiceId;
  readonly chainId: string;

  constructor(Location = '/backups', Password = 'x') {
    super();
    this.setFeatureLevel(LEVEL_0_8);
    this.addNode();
    const settings = { Spec: { Location, Retention: DEFAULT_RETENTION }, Credentials: { Password } };
    this.apply([repositoryUpdate(this.view, settings, this.clock.now())]);
    const ContainerSpec = { Image: 'web:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/data' }] } as const;
    const Labels = { 'ruche.backup.schedule': '1m' };
    this.serviceId = this.createService(web(1, { Name: 'db', Labels, TaskTemplate: { ContainerSpec } })).ID;
    this.run(10);
    this.apply([putIfUnchanged('volumeRecord', { ...this.volume, State: 'marked', IsPooled: true })]);
    this.chainId = backupChainId(this.volume.ID);
  }

  get volume() {
    const [record] = this.view.list('volumeRecord');
    if (record === undefined) throw new Error('the service has no volume');
    return record;
  }

  /** Runs each job of the chain that is due, and stores its outcome. Returns the outcomes by the names of their jobs. */
  async runDueJobs(io: ChainIo, signal = new AbortController().signal): Promise<Map<string, JobOutcome<unknown>>> {
    const outcomes = new Map<string, JobOutcome<unknown>>();
    for (const job of chainJobs(io))
      for (const key of new Set(job.keys(this.view))) {
        const outcome = await this.#attempt(job, key, signal);
        if (outcome !== undefined) outcomes.set(job.name, outcome);
      }
    return outcomes;
  }

  async #attempt(job: LeaderJob, key: string, signal: AbortSignal): Promise<JobOutcome<unknown> | undefined> {
    const input = job.input(this.view, key);
    const dueAt = input === undefined ? undefined : job.dueAt(this.view, key, undefined);
    if (dueAt === undefined || dueAt > this.clock.now()) return undefined;
    const outcome = await job.perform(input, signal).then(
      (result) => ({ kind: 'succeeded', result }) as const,
      (error: unknown) => ({ kind: 'failed', error, failures: 1 }) as const,
    );
    const transaction = job.record(this.view, key, outcome, { now: this.clock.now(), random: this.random });
    if (transaction !== undefined) this.apply([transaction]);
    return outcome;
  }
}
