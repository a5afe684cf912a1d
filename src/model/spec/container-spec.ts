import type { Static } from 'typebox';
import {
  always,
  bool,
  bytes,
  duration,
  fileMode,
  int,
  int64,
  list,
  map,
  nullable,
  pointer,
  since,
  string,
  stringEnum,
  struct,
  uint64,
} from '../json/schema.ts';

/** A mount in a task's container. `Type` determines which of the options apply. */
export const mountSchema = struct('mount.Mount', {
  Type: stringEnum('mount.Type', 'bind', 'volume', 'tmpfs', 'npipe', 'cluster', 'image'),
  Source: string(),
  Target: string(),
  ReadOnly: bool(),
  /** Accepted but discarded, as in Swarm. */
  Consistency: string(),
  BindOptions: struct('mount.BindOptions', {
    Propagation: stringEnum('mount.Propagation', 'private', 'rprivate', 'shared', 'rshared', 'slave', 'rslave'),
    NonRecursive: bool(),
    CreateMountpoint: since(42, bool()),
    ReadOnlyNonRecursive: since(44, bool()),
    ReadOnlyForceRecursive: since(44, bool()),
  }),
  VolumeOptions: struct('mount.VolumeOptions', {
    NoCopy: bool(),
    Labels: map(string()),
    Subpath: since(45, string()),
    DriverConfig: struct('mount.Driver', { Name: string(), Options: map(string()) }),
  }),
  ImageOptions: struct('mount.ImageOptions', { Subpath: string() }),
  TmpfsOptions: struct('mount.TmpfsOptions', {
    SizeBytes: int64(),
    Mode: fileMode(),
    Options: since(46, list(list(string()))),
  }),
  ClusterOptions: since(42, struct('mount.ClusterOptions', {})),
});
export type Mount = Static<typeof mountSchema>;

export const healthcheckSchema = struct('container.HealthConfig', {
  Test: list(string()),
  Interval: duration(),
  Timeout: duration(),
  StartPeriod: duration(),
  StartInterval: since(44, duration()),
  Retries: int(),
});
export type Healthcheck = Static<typeof healthcheckSchema>;

const fileTarget = (goName: string) =>
  struct(goName, {
    Name: always(string()),
    UID: always(string()),
    GID: always(string()),
    Mode: always(fileMode()),
  });

const secretReferenceSchema = struct('SecretReference', {
  File: nullable(fileTarget('SecretReferenceFileTarget')),
  SecretID: always(string()),
  SecretName: always(string()),
});
const configReferenceSchema = struct('ConfigReference', {
  File: fileTarget('ConfigReferenceFileTarget'),
  Runtime: since(40, struct('ConfigReferenceRuntimeTarget', {})),
  ConfigID: always(string()),
  ConfigName: always(string()),
});

const privilegesSchema = struct('Privileges', {
  CredentialSpec: nullable(
    struct('CredentialSpec', {
      Config: since(40, always(string())),
      File: always(string()),
      Registry: always(string()),
    }),
  ),
  SELinuxContext: nullable(
    struct('SELinuxContext', {
      Disable: always(bool()),
      User: always(string()),
      Role: always(string()),
      Type: always(string()),
      Level: always(string()),
    }),
  ),
  Seccomp: since(
    44,
    struct('SeccompOpts', {
      Mode: stringEnum('swarm.SeccompMode', 'default', 'unconfined', 'custom'),
      Profile: bytes(),
    }),
  ),
  AppArmor: since(44, struct('AppArmorOpts', { Mode: stringEnum('swarm.AppArmorMode', 'default', 'disabled') })),
  NoNewPrivileges: since(44, always(bool())),
});

/** The container that a task runs. As in the Docker API, `Command` is the entrypoint and `Args` are its arguments. */
export const containerSpecSchema = struct('ContainerSpec', {
  Image: string(),
  Labels: map(string()),
  Command: list(string()),
  Args: list(string()),
  Hostname: string(),
  Env: list(string()),
  Dir: string(),
  User: string(),
  Groups: list(string()),
  Privileges: privilegesSchema,
  Init: pointer(bool()),
  StopSignal: string(),
  TTY: bool(),
  OpenStdin: bool(),
  ReadOnly: bool(),
  Mounts: list(mountSchema),
  StopGracePeriod: pointer(duration()),
  Healthcheck: healthcheckSchema,
  Hosts: list(string()),
  DNSConfig: struct('DNSConfig', { Nameservers: list(string()), Search: list(string()), Options: list(string()) }),
  Secrets: list(secretReferenceSchema),
  Configs: list(configReferenceSchema),
  Isolation: stringEnum('container.Isolation', 'default', 'process', 'hyperv'),
  Sysctls: since(40, map(string())),
  CapabilityAdd: since(41, list(string())),
  CapabilityDrop: since(41, list(string())),
  Ulimits: since(
    41,
    list(struct('units.Ulimit', { Name: always(string()), Hard: always(int64()), Soft: always(int64()) })),
  ),
  OomScoreAdj: since(46, int64()),
});
export type ContainerSpec = Static<typeof containerSpecSchema> & {
  /**
   * The `ruche.` labels that take effect; see `acceptContainerLabels`. The field is not in the schema, so clients can
   * neither set nor see it. It is part of the spec so that it follows rollbacks and reaches the agent.
   */
  readonly EnabledLabels?: readonly string[];
  /**
   * Whether the tasks get user namespaces; see `chooseUserNamespace`. Clients can neither set nor see this field either. A service from
   * before version 0.5 lacks it, and runs like one with `host`.
   */
  readonly UserNamespace?: 'private' | 'host';
};

export const genericResourceSchema = struct('GenericResource', {
  NamedResourceSpec: struct('NamedGenericResource', { Kind: string(), Value: string() }),
  DiscreteResourceSpec: struct('DiscreteGenericResource', { Kind: string(), Value: int64() }),
});
export type GenericResource = Static<typeof genericResourceSchema>;

export const resourcesSchema = struct('ResourceRequirements', {
  Limits: struct('Limit', { NanoCPUs: int64(), MemoryBytes: int64(), Pids: since(41, int64()) }),
  Reservations: struct('Resources', {
    NanoCPUs: int64(),
    MemoryBytes: int64(),
    GenericResources: list(genericResourceSchema),
  }),
  SwapBytes: since(52, pointer(int64())),
  MemorySwappiness: since(52, pointer(int64())),
});
export type ResourceRequirements = Static<typeof resourcesSchema>;

export const restartPolicySchema = struct('RestartPolicy', {
  Condition: stringEnum('swarm.RestartPolicyCondition', 'none', 'on-failure', 'any'),
  Delay: pointer(duration()),
  MaxAttempts: pointer(uint64()),
  Window: pointer(duration()),
});
export type RestartPolicy = Static<typeof restartPolicySchema>;
