import { RucheError } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { timestamp, zeroTimestamp } from '../../model/index.ts';
import type { ContainerHealth, ContainerInspect, ContainerState } from '../interface/container.ts';
import type { Engine } from '../interface/engine.ts';

/** The number of concurrent inspect requests. The engine normally responds to each in less than a millisecond. */
const PARALLELISM = 8;

/** The fraction of the timeout to use if the last inspect timed out. A dead file server can hang many containers. */
const UNRESPONSIVE_TIMEOUT_FACTOR = 0.05;

/** Inspects listed containers. A damaged or hung container is described by its list entry, so it blocks no others. */
export class ListInspector {
  readonly #inspect: Engine['inspectContainer'];
  readonly #timeoutMs: number;
  #unresponsive: ReadonlySet<ContainerId> = new Set();
  /** The exited containers of the last list. Most containers on a node belong to its task history and never change. */
  #exited: ReadonlyMap<ContainerId, ContainerInspect> = new Map();

  constructor(inspect: Engine['inspectContainer'], timeoutMs: number) {
    this.#inspect = inspect;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the details of the listed containers, omitting those that have been removed since. */
  async inspectAll(listed: readonly ListedContainer[], signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const queue = listed.values();
    const containers: ContainerInspect[] = [];
    const unresponsive = new Set(listed.map(({ Id }) => Id)).intersection(this.#unresponsive);
    this.#unresponsive = unresponsive;
    const exited = new Map<ContainerId, ContainerInspect>();
    const runWorker = async () => {
      for (const entry of queue) {
        const container = this.#unchanged(entry) ?? (await this.#inspectOne(entry, unresponsive, signal));
        if (container === undefined) continue;
        containers.push(container);
        // A result that was built from a list entry has no finish time, so that container is inspected again.
        if (
          entry.State === 'exited' &&
          container.State.Status === 'exited' &&
          container.State.FinishedAt !== zeroTimestamp
        )
          exited.set(entry.Id, container);
      }
    };
    await Promise.all(Array.from({ length: PARALLELISM }, runWorker));
    this.#exited = exited;
    return containers;
  }

  /**
   * Returns the earlier details of a container that is still listed with the same name and exit code. If a user has run
   * it again in between, the details have the times of the earlier run, which is the one that belongs to its task.
   */
  #unchanged(entry: ListedContainer): ContainerInspect | undefined {
    const known = this.#exited.get(entry.Id);
    if (known === undefined || entry.State !== 'exited') return undefined;
    const { Name, State } = inspectFromListEntry(entry);
    return Name === known.Name && State.ExitCode === known.State.ExitCode ? known : undefined;
  }

  async #inspectOne(entry: ListedContainer, unresponsive: Set<ContainerId>, signal: AbortSignal) {
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(),
      this.#timeoutMs * (unresponsive.has(entry.Id) ? UNRESPONSIVE_TIMEOUT_FACTOR : 1),
    );
    try {
      const container = await this.#inspect(entry.Id, AbortSignal.any([signal, timeout.signal]));
      unresponsive.delete(entry.Id);
      return container;
    } catch (error) {
      if (timeout.signal.aborted) unresponsive.add(entry.Id);
      else if (!(error instanceof RucheError && error.code === 'engine-returned-failed')) throw error;
      return inspectFromListEntry(entry);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** The fields of a `GET /containers/json` entry that Ruche reads. */
export interface ListedContainer {
  readonly Id: ContainerId;
  readonly Names: readonly string[] | null;
  /** Seconds since the Unix epoch. */
  readonly Created: number;
  readonly ImageID: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly State: ContainerState['Status'];
  /** A human-readable status, such as `Up 5 minutes (healthy)` or `Exited (137) 2 hours ago`. */
  readonly Status: string;
}

/** The exit code of a container whose real exit code is unknown. Docker uses the same value. */
const UNKNOWN_EXIT_CODE = 255;

const healthStatuses: readonly ContainerHealth['Status'][] = ['starting', 'unhealthy', 'healthy'];

/**
 * Builds an inspect result from a list entry, for a container that the engine cannot inspect because its layers are
 * missing or its start hangs. The result has the labels and the state, which is enough to stop and remove the
 * container.
 */
function inspectFromListEntry(entry: ListedContainer): ContainerInspect {
  const { Id, Names, Created, ImageID, Labels, State, Status } = entry;
  const Running = State === 'running' || State === 'paused';
  const [, exitCode = Running || State === 'created' ? 0 : UNKNOWN_EXIT_CODE] =
    /^Exited \((-?\d+)\)/.exec(Status) ?? [];
  const health = healthStatuses.find((status) => Status.endsWith(`${status})`));
  return {
    Id,
    Name: Names?.[0] ?? '',
    Created: timestamp(Created * 1_000),
    Image: ImageID,
    Config: { Labels },
    State: {
      Status: State,
      Running,
      Paused: State === 'paused',
      OOMKilled: false,
      Dead: State === 'dead',
      Pid: 0,
      ExitCode: Number(exitCode),
      Error: '',
      StartedAt: zeroTimestamp,
      FinishedAt: zeroTimestamp,
      ...(health !== undefined && { Health: { Status: health } }),
    },
  };
}
