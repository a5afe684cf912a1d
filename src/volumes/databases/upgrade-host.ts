/**
 * Copies the data of a PostgreSQL server on this node into a staged volume, with two servers that no client can reach.
 * See docs/design/databases.md.
 */
import { json } from 'node:stream/consumers';
import type { StandIn, StandInRequest } from '../../agent/index.ts';
import { type Random, sleep } from '../../base/index.ts';
import type { Engine } from '../../engine/index.ts';
import {
  type ContainerId,
  NODE_ID_LABEL,
  newId,
  stagedVolumeName,
  type TaskId,
  type VolumeReference,
} from '../../model/index.ts';
import { failed, refused } from '../errors.ts';
import { requireDirectory } from '../host/directories.ts';
import { receiptOf, stageEmpty, syncFileSystem } from '../host/staging.ts';
import type { VolumeHost } from '../host/volume-host.ts';
import { counted } from '../streams.ts';
import {
  type OperationStream,
  PROGRESS_UNIT_BYTES,
  type UpgradePlan,
  type UpgradeRequest,
  type UpgradeServer,
  type VolumeResults,
} from '../transport/operations.ts';
import { findDifference } from './comparison.ts';
import { Server, type ServerOptions } from './server.ts';
import { STAND_IN_LABEL, STOP_GRACE_MS } from './stand-ins.ts';

const PROGRESS_INTERVAL_MS = 1_000;
const [OLD, NEW] = ['the old version', 'the new version'];

export interface UpgradeHostOptions extends ServerOptions {
  readonly host: Pick<VolumeHost, 'requireStopped'>;
  readonly listContainers: Engine['listContainers'];
  readonly startStandIn: (request: StandInRequest, signal: AbortSignal) => Promise<StandIn>;
  readonly random: Random;
}

interface Attempt {
  readonly operationId: string;
  /** The volume with the old data, if a stand-in opens it. */
  readonly openedVolume: string | undefined;
  readonly canceled: AbortController;
  /** Settles once its containers are gone. */
  readonly ended: Promise<unknown>;
}

export class UpgradeHost {
  readonly #options: UpgradeHostOptions;
  readonly #attempts = new Set<Attempt>();
  #recovery: Promise<void> | undefined;

  constructor(options: UpgradeHostOptions) {
    this.#options = options;
  }

  /** Yields a byte for each `PROGRESS_UNIT_BYTES` of the dump. A new request takes over from an earlier one. */
  async *run(request: UpgradeRequest, input: AsyncIterable<Uint8Array>, signal: AbortSignal): OperationStream {
    const { operationId } = request;
    // The input is not validated, because nodes trust managers.
    const plan = (await json(input)) as UpgradePlan;
    const staged = { Name: stagedVolumeName(plan.volume.Name, operationId), Labels: {} };
    const canceled = new AbortController();
    const inner = AbortSignal.any([signal, canceled.signal]);
    let copiedBytes = 0;
    const onBytes = (bytes: number) => {
      copiedBytes += bytes;
    };
    const work = this.cancel(operationId).then(async () => {
      inner.throwIfAborted();
      if (request.operation === 'upgrade-rehearse') return await this.#rehearse(request, plan, staged, inner);
      return await this.#copy(plan, staged, onBytes, inner);
    });
    const openedVolume = request.operation === 'upgrade-copy' ? plan.volume.Name : undefined;
    const attempt = { operationId, openedVolume, canceled, ended: Promise.allSettled([work]) };
    this.#attempts.add(attempt);
    void attempt.ended.then(() => {
      this.#attempts.delete(attempt);
      canceled.abort(failed('the upgrade has ended'));
    });
    try {
      for (let reportedUnits = 0; !inner.aborted;) {
        await sleep(this.#options.clock, PROGRESS_INTERVAL_MS, inner);
        const units = Math.floor(copiedBytes / PROGRESS_UNIT_BYTES);
        if (units > reportedUnits) yield new Uint8Array(units - reportedUnits);
        reportedUnits = units;
      }
      return await work;
    } finally {
      canceled.abort(failed('the upgrade was canceled'));
    }
  }

  /** Stops what an operation is doing, and removes its containers. */
  cancel(operationId: string): Promise<void> {
    return this.#stop((attempt) => attempt.operationId === operationId);
  }

  /**
   * Call this before a task starts with a volume. Two servers in different containers do not see each other's lock
   * file, and would corrupt the data.
   */
  fence(volume: string): Promise<void> {
    return this.#stop((attempt) => attempt.openedVolume === volume);
  }

  async #stop(isAffected: (attempt: Attempt) => boolean): Promise<void> {
    const affected = [...this.#attempts].filter(isAffected);
    for (const { canceled } of affected) canceled.abort(failed('the upgrade was canceled'));
    await Promise.all(affected.map(({ ended }) => ended));
    this.#recovery ??= this.#removeLeftovers().catch((error: unknown) => {
      this.#recovery = undefined;
      throw error;
    });
    await this.#recovery;
  }

  /** Containers outlive a daemon that is killed. */
  async #removeLeftovers(): Promise<void> {
    const { engines, listContainers } = this.#options;
    const signal = AbortSignal.timeout(3 * STOP_GRACE_MS);
    const labeled = await listContainers(STAND_IN_LABEL, signal);
    // A task can inherit the label from its image, but it has the ID of its node.
    for (const { Id, State } of labeled.filter(({ Config }) => Config.Labels?.[NODE_ID_LABEL] === '')) {
      if (State.Running) await engines.engine.stopContainer(Id, STOP_GRACE_MS, signal);
      await engines.engine.removeContainer(Id, signal);
    }
  }

  /** Starts a server, which `resources` then owns. */
  async #start(
    resources: AsyncDisposableStack,
    { template, payloads, directory }: UpgradeServer,
    name: string,
    signal: AbortSignal,
  ) {
    const id = newId(this.#options.random) as TaskId;
    const standIn = resources.use(await this.#options.startStandIn({ id, template, payloads }, signal));
    const server = new Server(this.#options, standIn.containerId, directory, signal);
    await server.awaitReadiness(name);
    return { server, stop: () => server.stop(standIn, name) };
  }

  /** Initializes the staged volume, and tries everything except the rows, while the old server keeps running. */
  async #rehearse(
    { operationId, containerId }: { readonly operationId: string; readonly containerId: ContainerId },
    plan: UpgradePlan,
    staged: VolumeReference,
    signal: AbortSignal,
  ): Promise<VolumeResults['upgrade-rehearse']> {
    const { engines, limits } = this.#options;
    const live = new Server(this.#options, containerId, plan.old.directory, signal);
    const [sizeBytes, neededBytes] = (await live.text('check')).split('|').map(Number);
    if (sizeBytes === undefined || neededBytes === undefined || !Number.isSafeInteger(sizeBytes + neededBytes))
      throw refused('the old version has not reported its size');
    await stageEmpty(engines, limits, { operationId, volume: plan.volume, sizeBytes: neededBytes }, signal);

    await using resources = new AsyncDisposableStack();
    const initial = await this.#start(resources, plan.new, NEW, signal);
    await initial.server.write(staged, live.read('pack_settings'), 'unpack_settings');
    await initial.stop();
    const { server, stop } = await this.#start(resources, plan.new, NEW, signal);
    await server.write(staged, live.read('dump_schema'), 'load');
    requireSame(await live.text('describe_access'), await server.text('describe_access'));
    await server.text('reset');
    await stop();
    // The engine has replaced the empty directory when it filled it from the image.
    return { receipt: await receiptOf(await requireDirectory(engines, staged, signal)), sizeBytes };
  }

  async #copy(
    plan: UpgradePlan,
    staged: VolumeReference,
    onBytes: (bytes: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const { engines, host } = this.#options;
    await host.requireStopped(plan.volume.Name, signal);
    // Without its directory, the engine would create the volume again.
    const directory = await requireDirectory(engines, staged, signal);
    await using resources = new AsyncDisposableStack();
    const [source, target] = await both(
      this.#start(resources, plan.old, OLD, signal),
      this.#start(resources, plan.new, NEW, signal),
    );
    const [old, next] = [source.server, target.server];
    if (plan.old.directory !== plan.old.mountPoint)
      await next.write(staged, old.read('pack_files', plan.old.mountPoint), 'unpack_files', plan.new.mountPoint);
    await both(old.text('check'), next.write(staged, counted(old.read('dump'), onBytes), 'load'));
    const [[before, after]] = await both(both(old.text('describe'), next.text('describe')), next.text('analyze'));
    requireSame(before, after);
    await both(source.stop(), target.stop());
    await syncFileSystem(directory, signal);
  }
}

function requireSame(oldDescription: string, newDescription: string): void {
  const difference = findDifference(oldDescription, newDescription);
  if (difference !== undefined) throw failed(difference);
}

/** Like `Promise.all`, but it waits for both, so that nothing is still starting when the containers are removed. */
async function both<A, B>(a: Promise<A>, b: Promise<B>): Promise<[A, B]> {
  await Promise.allSettled([a, b]);
  return [await a, await b];
}
