import type { ContainerId, Healthcheck, Integer, Mount, UserNamespaceCaveat } from '../../model/index.ts';

/**
 * The configuration of a new container, in the shape of the Engine API's `POST /containers/create` body. Both engines
 * accept it. An engine rejects an unsupported option with an error that names the option.
 */
export interface ContainerCreate {
  readonly Image: string;
  readonly Cmd?: readonly string[];
  readonly Entrypoint?: readonly string[];
  readonly Env?: readonly string[];
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Hostname?: string;
  readonly Domainname?: string;
  readonly User?: string;
  readonly WorkingDir?: string;
  readonly Tty?: boolean;
  /** The streams that the creating client will attach to. These fields are informational only. */
  readonly AttachStdin?: boolean;
  readonly AttachStdout?: boolean;
  readonly AttachStderr?: boolean;
  readonly OpenStdin?: boolean;
  readonly StdinOnce?: boolean;
  readonly StopSignal?: string;
  /** In seconds. */
  readonly StopTimeout?: number;
  readonly Healthcheck?: Healthcheck;
  /** Container paths that get an anonymous volume, as sent by `docker run -v /path`. */
  readonly Volumes?: Readonly<Record<string, unknown>>;
  readonly MacAddress?: string;
  readonly NetworkDisabled?: boolean;
  /** Keyed by port and protocol, for example `80/tcp`. */
  readonly ExposedPorts?: Readonly<Record<string, object>>;
  readonly HostConfig?: HostConfig;
  /** Endpoint settings for each network. */
  readonly NetworkingConfig?: { readonly EndpointsConfig?: Readonly<Record<string, EndpointSettings | null>> };
}

export interface HostConfig {
  readonly NetworkMode?: string;
  /** Height and width of the client's terminal. */
  readonly ConsoleSize?: readonly Integer[];
  readonly PortBindings?: Readonly<
    Record<string, ReadonlyArray<{ readonly HostIp?: string; readonly HostPort?: string }>>
  >;
  readonly PublishAllPorts?: boolean;
  readonly Memory?: Integer;
  readonly MemorySwap?: Integer;
  readonly MemorySwappiness?: Integer;
  readonly MemoryReservation?: Integer;
  readonly NanoCpus?: Integer;
  /** The period and the quota are in microseconds. */
  readonly CpuPeriod?: Integer;
  readonly CpuQuota?: Integer;
  readonly CpuShares?: Integer;
  readonly CpusetCpus?: string;
  readonly CpusetMems?: string;
  readonly PidsLimit?: Integer;
  readonly Ulimits?: ReadonlyArray<{ readonly Name?: string; readonly Soft?: Integer; readonly Hard?: Integer }>;
  readonly CapAdd?: readonly string[];
  readonly CapDrop?: readonly string[];
  readonly GroupAdd?: readonly string[];
  readonly SecurityOpt?: readonly string[];
  readonly ReadonlyRootfs?: boolean;
  readonly Init?: boolean;
  readonly Sysctls?: Readonly<Record<string, string>>;
  readonly ExtraHosts?: readonly string[];
  readonly Dns?: readonly string[];
  readonly DnsSearch?: readonly string[];
  readonly DnsOptions?: readonly string[];
  readonly Mounts?: readonly Mount[];
  /** Each entry is `source:target[:options]`, as sent by `docker run -v`. */
  readonly Binds?: readonly string[];
  readonly Tmpfs?: Readonly<Record<string, string>>;
  readonly OomScoreAdj?: Integer;
  readonly LogConfig?: { readonly Type?: string; readonly Config?: Readonly<Record<string, string>> };
  readonly RestartPolicy?: { readonly Name?: string; readonly MaximumRetryCount?: Integer };
  readonly AutoRemove?: boolean;
  readonly Privileged?: boolean;
  readonly Devices?: ReadonlyArray<{
    readonly PathOnHost?: string;
    readonly PathInContainer?: string;
    readonly CgroupPermissions?: string;
  }>;
  /** Each rule has the form `c 189:* rwm`. */
  readonly DeviceCgroupRules?: readonly string[];
  /** Only a Docker Engine supports these. */
  readonly DeviceRequests?: ReadonlyArray<{ readonly Driver?: string; readonly DeviceIDs?: readonly string[] }>;
  /** These replace the default lists. Clients send null for the defaults. */
  readonly MaskedPaths?: readonly string[] | null;
  readonly ReadonlyPaths?: readonly string[] | null;
  readonly IpcMode?: string;
  /** `host` or `container:NAME`. */
  readonly PidMode?: string;
  readonly UTSMode?: string;
  /** Each entry is `container[:ro|:rw]`. */
  readonly VolumesFrom?: readonly string[];
  /** The driver of the volumes in `Binds` and of anonymous volumes. */
  readonly VolumeDriver?: string;
  /** In bytes. */
  readonly ShmSize?: Integer;
  readonly Isolation?: string;
}

/** The subset of `GET /containers/{id}/json` that the agent reads. Engine adapters return the full document. */
export interface ContainerInspect {
  readonly Id: ContainerId;
  /** Has a leading slash, as in the Engine API. */
  readonly Name: string;
  readonly Created: string;
  /** The file that receives the container's output. It is empty if there is none. */
  readonly LogPath?: string;
  /** The file that is mounted at `/etc/hostname`. Its directory belongs to the container alone. */
  readonly HostnamePath?: string;
  /** `Data.UpperDir` is the writable layer. Docker's containerd image store does not report it. */
  readonly GraphDriver?: { readonly Name: string; readonly Data?: Readonly<Record<string, string>> | null } | null;
  readonly Image: string;
  /** Only the embedded engine has this field, and only for a container with a user namespace. */
  readonly UserNamespaceCaveats?: readonly UserNamespaceCaveat[];
  readonly State: ContainerState;
  readonly Config: {
    readonly Labels?: Readonly<Record<string, string>>;
    readonly Image?: string;
    readonly Tty?: boolean;
    readonly OpenStdin?: boolean;
    readonly StdinOnce?: boolean;
    /** In seconds. */
    readonly StopTimeout?: number;
    readonly ExposedPorts?: Readonly<Record<string, unknown>>;
    readonly Hostname?: string;
    readonly Env?: readonly string[] | null;
    readonly Entrypoint?: readonly string[] | null;
    readonly Cmd?: readonly string[] | null;
    /** The effective health check. Fields set on the container override those of its image. */
    readonly Healthcheck?: Healthcheck;
  };
  readonly HostConfig?: Pick<
    HostConfig,
    'PortBindings' | 'Dns' | 'LogConfig' | 'CapAdd' | 'CapDrop' | 'Privileged' | 'RestartPolicy' | 'Mounts'
  >;
  /** Only a volume has a name. */
  readonly Mounts?: ReadonlyArray<{
    readonly Type?: string;
    readonly Name?: string;
    readonly Source?: string;
    readonly Destination?: string;
    readonly RW?: boolean;
  }> | null;
  readonly NetworkSettings?: Readonly<Record<string, unknown>> & {
    /** Maps each container port to the host ports on which it is published. */
    readonly Ports?: Readonly<
      Record<string, ReadonlyArray<{ readonly HostIp?: string; readonly HostPort?: string }> | null>
    > | null;
  };
}

export interface ContainerState {
  readonly Status: 'created' | 'running' | 'paused' | 'restarting' | 'removing' | 'exited' | 'dead';
  readonly Running: boolean;
  readonly Paused: boolean;
  readonly OOMKilled: boolean;
  readonly Dead: boolean;
  readonly Pid: number;
  readonly ExitCode: number;
  readonly Error: string;
  readonly StartedAt: string;
  readonly FinishedAt: string;
  readonly Health?: ContainerHealth;
}

export interface ContainerHealth {
  readonly Status: 'none' | 'starting' | 'healthy' | 'unhealthy';
  /** The number of consecutive failed checks that count toward the retry limit. */
  readonly FailingStreak?: number;
  /** The most recent check results, oldest first. */
  readonly Log?: ReadonlyArray<{ readonly ExitCode: number; readonly Output: string }> | null;
}

/** A container lifecycle event, reduced to the fields that the agent needs. */
export interface ContainerEvent {
  readonly kind: 'created' | 'started' | 'signaled' | 'died' | 'oom' | 'healthChanged' | 'removed';
  readonly id: ContainerId;
  readonly labels: Readonly<Record<string, string>>;
  readonly at: string;
}

/** A full or partial line of a container's output. */
export interface ContainerLogRecord {
  readonly stream: 'stdout' | 'stderr';
  /** An RFC 3339 timestamp with nanosecond precision. */
  readonly at: string;
  readonly bytes: Uint8Array;
  /** The attributes from log options such as `tag`, as URL-encoded `name=value` pairs that are separated by commas. */
  readonly attributes?: string;
}

/**
 * The consecutive records from one read, at least one. Logs are passed in batches, because awaiting each line in every
 * layer would cost more than all other work on it.
 */
export type ContainerLogBatch = readonly ContainerLogRecord[];

export interface ContainerLogOptions {
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly follow: boolean;
  /** An RFC 3339 timestamp or fractional Unix seconds. Defaults to the start of the log. */
  readonly since?: string;
  readonly until?: string;
  /** The number of lines to return from the end of the log. Defaults to all lines. */
  readonly tail?: number;
}

/** A container's settings for one network, in the format of the Engine API. */
export interface EndpointSettings {
  readonly IPAMConfig?: {
    readonly IPv4Address?: string;
    readonly IPv6Address?: string;
    readonly LinkLocalIPs?: readonly string[];
  };
  readonly Links?: readonly string[];
  readonly Aliases?: readonly string[];
  readonly MacAddress?: string;
  readonly DriverOpts?: Readonly<Record<string, string>>;
  readonly GwPriority?: Integer;
}
