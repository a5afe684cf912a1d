import { type ContainerId, timestamp, zeroTimestamp } from '../../model/index.ts';
import type { ContainerHealth, ContainerInspect, ContainerState } from '../port/container.ts';

/** An entry of `GET /containers/json`, as far as it is read. */
export interface ListedContainer {
  readonly Id: ContainerId;
  readonly Names: readonly string[] | null;
  /** Seconds since the epoch. */
  readonly Created: number;
  readonly ImageID: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly State: ContainerState['Status'];
  /** For people: `Up 5 minutes (healthy)`, `Exited (137) 2 hours ago`. */
  readonly Status: string;
}

/** Of a container that has ended, nobody knows how; as Docker has it for those that it lost. */
const UNKNOWN_EXIT_CODE = 255;

const healths: readonly ContainerHealth['Status'][] = ['starting', 'unhealthy', 'healthy'];

/**
 * What a list tells of a container that the engine refuses to show, as it does for good when it has lost its layers or hangs in its start: enough to know whose
 * it is and whether it runs, so that it is stopped and removed as any other.
 */
export function inspectedByList({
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
  const health = healths.find((word) => Status.endsWith(`${word})`));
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
