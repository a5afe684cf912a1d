import { type ContainerId, timestamp, zeroTimestamp } from '../../model/index.ts';
import type { ContainerHealth, ContainerInspect, ContainerState } from '../interface/container.ts';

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
export function inspectFromListEntry({
  Id,
  Names,
  Created,
  ImageID,
  Labels,
  State,
  Status,
}: ListedContainer): ContainerInspect {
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
