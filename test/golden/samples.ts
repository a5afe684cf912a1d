import type {
  ClusterId,
  ConfigId,
  ContainerId,
  NetworkId,
  NodeId,
  SecretId,
  ServiceId,
  ServiceSpec,
  TaskId,
  TaskStatus,
  VolumeId,
} from '../../src/model/index.ts';
import type { Tables, WritableTable } from '../../src/store/index.ts';

export const NOW = 1_767_225_600_000;
export const TIMESTAMP = '2026-01-01T00:00:00Z';

export const nodeId = 'node1'.padEnd(25, '0') as NodeId;
export const serviceId = 'service1'.padEnd(25, '0') as ServiceId;
export const taskId = 'task1'.padEnd(25, '0') as TaskId;
export const networkId = 'network1'.padEnd(25, '0') as NetworkId;
export const containerId = 'c'.repeat(64) as ContainerId;

/** Deterministic bytes for keys, seeds and payloads. */
export const sampleBytes = (length: number, first = 0) => Uint8Array.from({ length }, (_, index) => first + index);

const meta = { Version: { Index: 1 }, CreatedAt: TIMESTAMP, UpdatedAt: TIMESTAMP };
const Labels = { tier: 'web' };
const port = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 8080, PublishMode: 'ingress' } as const;
const attachment = { Network: networkId, Addresses: ['10.0.1.2/24'] };

const serviceSpec: ServiceSpec = {
  Name: 'web',
  Labels,
  // The memory limit is beyond 2^53, so it pins the encoding of a bigint.
  TaskTemplate: {
    ContainerSpec: { Image: 'nginx:1.27' },
    Resources: { Limits: { MemoryBytes: 2n ** 60n } },
    Networks: [{ Target: networkId }],
  },
  Mode: { Replicated: { Replicas: 2 } },
  EndpointSpec: { Ports: [port] },
};

export const taskStatus: TaskStatus = {
  Timestamp: TIMESTAMP,
  State: 'running',
  Message: 'started',
  ContainerStatus: { ContainerID: containerId, PID: 42 },
};

type WithFullInternal<T> = T extends { Internal: infer I } ? T & { readonly Internal: Required<I> } : never;

/** One object of each kind that transactions write. The type requires every field of `Internal`. */
export const objects: { readonly [T in WritableTable]: WithFullInternal<Tables[T]> } = {
  cluster: {
    ID: 'cluster1' as ClusterId,
    ...meta,
    Spec: { Name: 'default', Raft: { SnapshotInterval: 10_000 } },
    TLSInfo: { TrustRoot: 'root', CertIssuerSubject: 'subject', CertIssuerPublicKey: 'public key' },
    RootRotationInProgress: true,
    DefaultAddrPool: ['10.0.0.0/8'],
    SubnetSize: 24,
    DataPathPort: 4789,
    Internal: {
      Revision: 1,
      RootCACert: 'root',
      RootCAKey: 'root key',
      WorkerJoinToken: 'worker token',
      ManagerJoinToken: 'manager token',
      RootRotation: {
        CACert: 'next',
        CAKey: 'next key',
        CrossSignedCACert: 'cross',
        WorkerJoinToken: 'w',
        ManagerJoinToken: 'm',
      },
      FormerRoots: [{ CACert: 'former', CrossSignedCACert: 'cross' }],
      FormerManagers: [{ ID: nodeId, Until: NOW }],
      LastForcedRotation: 1,
      UnlockKey: 'unlock key',
      LogKey: 'log key',
      Epoch: 1,
      FeatureLevel: 1,
      FeatureVersion: '0.1.0',
      ClockOffsetMs: -60_000,
      EvictionPause: { Since: NOW, Until: NOW + 30_000, Lost: 3, Total: 5 },
      VxlanIdCooldowns: [{ Network: networkId, IsIngress: true, Ids: [4096], Until: NOW }],
    },
  },
  node: {
    ID: nodeId,
    ...meta,
    Spec: { Labels, Role: 'manager', Availability: 'active' },
    Description: { Hostname: 'alpha', Resources: { NanoCPUs: 2e9 }, Internal: { DataPath: { MTU: 1500 } } },
    Status: { State: 'ready', Addr: '192.0.2.1' },
    ManagerStatus: { Reachability: 'reachable', Addr: '192.0.2.1:2377' },
    Internal: {
      Revision: 1,
      Role: 'manager',
      Membership: 'accepted',
      SessionID: 'session',
      BootID: 'boot',
      SessionOwner: nodeId,
      HasLeft: true,
      IsIsolated: true,
      DownSince: NOW,
      MarkedDown: { By: nodeId, LostCount: 1 },
      Certificates: [{ Fingerprint: 'ab', ValidFrom: NOW, ValidUntil: NOW + 1 }],
      ManagerCertExpiry: NOW,
      DesiredIssuer: 'public key',
      Attachments: [{ ...attachment, IdleSince: NOW }],
    },
  },
  service: {
    ID: serviceId,
    ...meta,
    Spec: serviceSpec,
    PreviousSpec: serviceSpec,
    Endpoint: { Ports: [port], VirtualIPs: [{ NetworkID: networkId, Addr: '10.0.1.3/24' }] },
    UpdateStatus: { State: 'updating', StartedAt: TIMESTAMP, Message: 'update in progress' },
    Internal: {
      Revision: 1,
      SpecVersion: 1,
      SpecRestoredAt: 1,
      PreviousSpecVersion: 1,
      Credentials: { RegistryAuth: 'auth' },
      PreviousCredentials: { RegistryAuth: 'previous auth' },
      Image: { State: 'pinned', Pin: { Source: 'registry', Digest: `sha256:${'a'.repeat(64)}` } },
      PreviousImage: { State: 'resolving', Request: 'request1' },
      RolledBackImages: [`sha256:${'b'.repeat(64)}`],
      ImageWatchError: 'access denied',
      SpecUnfinished: true,
      PreviousSpecUnfinished: true,
      Rollout: { Version: 1, Slots: 2, Failed: [taskId] },
      Canary: { Slots: [1], IsWaiting: true },
      Run: {
        Origin: { ID: 'service0' as ServiceId, Name: 'db', Labels: { a: 'b' }, Slot: 1 },
        ExpiresAt: NOW,
        StartedTask: taskId,
      },
      Cron: {
        NextAt: 86_400_000,
        Runs: [
          {
            Number: 1,
            State: 'failed',
            ScheduledAt: 0,
            StartedAt: 5,
            Since: 5,
            DurationMs: 9,
            Slots: { First: 0, Count: 1 },
          },
        ],
        Totals: { failed: 1 },
      },
      Autoscale: { Decisions: [{ At: 5, From: 1, To: 2, Reason: 'load' }], Obstacle: 'max' },
      Rebalance: {
        State: 'failed',
        Version: 1,
        Moves: [{ Task: taskId, To: nodeId, Replacement: taskId }],
        Planned: 2,
        Moved: 1,
        ChangedAt: NOW,
        Reason: 'the new task ended',
      },
    },
  },
  task: {
    ID: taskId,
    ...meta,
    ServiceID: serviceId,
    Slot: 1,
    NodeID: nodeId,
    Status: taskStatus,
    DesiredState: 'running',
    NetworksAttachments: [attachment],
    Internal: {
      Revision: 1,
      SpecVersion: 1,
      AppliedAt: NOW,
      RanSince: NOW,
      FirstUnreadyAt: NOW,
      ReadyAgainAt: NOW,
      StartAt: NOW,
      StartAfter: taskId,
      StartBy: NOW,
      HasSlot: true,
      LeaveBy: NOW,
      MoveTo: nodeId,
      Attachment: { Network: networkId, ContainerID: containerId, Names: ['shell'] },
      ByUpdate: true,
      IsRestart: true,
      CreatedAt: 1_767_225_600_000,
      VolumeNotice: {
        Kind: 'moved',
        ServiceName: 'web',
        NodeID: 'node2' as NodeId,
        Hostname: 'host2',
        Volumes: ['data'],
        Message: 'data left on host2',
      },
    },
  },
  network: {
    ID: networkId,
    ...meta,
    Spec: { Name: 'backend', Driver: 'overlay' },
    Allocated: { IPAM: { Driver: 'default', Config: [{ Subnet: '10.0.1.0/24', Gateway: '10.0.1.1' }] } },
    Internal: { Revision: 1, Cooldowns: [{ Address: '10.0.1.4', Until: NOW }], PendingReason: 'no free subnet' },
  },
  secret: {
    ID: 'secret1' as SecretId,
    ...meta,
    Spec: { Name: 'password' },
    Internal: {
      Revision: 1,
      Data: 'c2VjcmV0',
      VersionOf: 'password',
      Rotation: { Of: 'password', Replaces: ['old'], RetiredContents: ['0123456789abcdef'] },
    },
  },
  config: {
    ID: 'config1' as ConfigId,
    ...meta,
    Spec: { Name: 'site', Data: 'Y29uZmln' },
    Internal: {
      Revision: 1,
      VersionOf: 'site',
      Rotation: { Of: 'site', Replaces: ['old'], RetiredContents: ['0123456789abcdef'] },
    },
  },
  volume: {
    ID: 'volume1' as VolumeId,
    ...meta,
    Name: 'data',
    Driver: 'csi',
    Spec: { Availability: 'active' },
    Internal: { Revision: 1 },
  },
  user: {
    ID: 'user1',
    ...meta,
    Spec: { Name: 'alice', Grants: [{ Role: 'operator', Stack: 'shop', Allow: ['port:443'] }], Disabled: false },
    Internal: {
      Revision: 1,
      PasswordHash: 'hash',
      Sso: { Issuer: 'https://id.example', Subject: '1', Groups: ['ops'] },
    },
  },
  credential: {
    ID: 'credential1',
    ...meta,
    Spec: {
      UserID: 'user1',
      Type: 'token',
      Name: 'ci',
      ExpiresAt: 1,
      Scope: { Stack: 'shop', ReadOnly: false, Allow: ['port:443'] },
    },
    Internal: { Revision: 1, Digest: 'digest' },
  },
  endpoint: {
    ID: 'https',
    ...meta,
    Spec: { Enabled: true, Port: 2378, Names: ['swarm.example.com'], GroupGrants: [] },
    Internal: {
      Revision: 1,
      CACert: 'certificate',
      CAKey: 'key',
      Rotation: { Generation: 1, At: 1_000, GraceUntil: 2_000, CrossCertificates: ['cross'] },
      Tls: { Certificate: 'certificate', Key: 'key' },
      Sso: {
        Issuer: 'https://id.example',
        ClientID: 'ruche',
        Scopes: [],
        UsernameClaim: 'email',
        GroupsClaim: 'groups',
      },
    },
  },
  certificate: {
    ID: 'tls:example.com',
    ...meta,
    Spec: { Host: 'example.com', Source: 'internal', Origin: 'ingress-ca', ExpiresAt: 2_000, RenewAt: 1_000 },
    Internal: { Revision: 1, Chain: 'certificate', Key: 'key' },
  },
  ingressCa: { ID: 'ingress-ca', ...meta, Spec: { Certificate: 'certificate' }, Internal: { Revision: 1, Key: 'key' } },
  acmeAccount: {
    ID: 'acme-account',
    ...meta,
    Spec: { Thumbprint: 'thumbprint' },
    Internal: { Revision: 1, Key: 'key' },
  },
  certificateFailure: {
    ID: 'tls-failure:example.com',
    ...meta,
    Spec: { Host: 'example.com', Origin: 'https://ca.example', Reason: 'reason', Failures: 1, RetryAt: 1_000 },
    Internal: { Revision: 1 },
  },
  stack: {
    ID: 'stack:shop',
    ...meta,
    Spec: { Name: 'shop' },
    Current: 1,
    History: [
      {
        Number: 2,
        Origin: 'deploy',
        User: 'alice',
        CreatedAt: meta.CreatedAt,
        State: 'rolling-back',
        RollbackTo: 1,
        Failure: { Service: 'shop_web', Message: 'reason' },
      },
    ],
    Deployment: {
      Phase: 'rollout',
      Services: [{ Name: 'shop_web', Action: 'update', State: 'failed', Ready: 0, Desired: 1, StartedAt: 1_000 }],
      Rollback: [{ Name: 'shop_web', Action: 'update', State: 'waiting', Ready: 0, Desired: 1, Version: 1 }],
      TimeoutMs: 600_000,
      ProgressAt: 1_000,
    },
    Volumes: [{ Name: 'data', Service: 'shop_db', Slot: 1, NodeID: 'node1' as NodeId, Hostname: 'host1' }],
    Internal: { Revision: 1 },
  },
  stackRevision: {
    ID: 'stack:shop:1',
    ...meta,
    Spec: { Stack: 'shop', Number: 1 },
    Internal: {
      Revision: 1,
      Content: {
        Services: [
          {
            Spec: { Name: 'shop_web' },
            DependsOn: [{ Service: 'shop_db', Condition: 'healthy' }],
            Pin: { Source: 'registry', Digest: 'sha256:1' },
          },
        ],
        Networks: [{ ID: 'network1', Name: 'shop_default', Spec: { Name: 'shop_default' } }],
        Payloads: [{ Kind: 'secret', ID: 'secret1', Name: 'shop_key' }],
      },
    },
  },
  replicatedImage: {
    ID: 'sha256:1',
    ...meta,
    Spec: {
      Platform: 'linux/amd64',
      SizeBytes: 1_000,
      Copies: ['node1' as NodeId],
      Failures: [{ NodeID: 'node2' as NodeId, Reason: 'reason' }],
    },
    Internal: { Revision: 1 },
  },
  imageUpload: {
    ID: 'upload:shop/web:v1',
    ...meta,
    Spec: { Name: 'web:v1', Stack: 'shop', Images: [{ ID: 'sha256:1', Platform: 'linux/amd64', SizeBytes: 1_000 }] },
    Internal: { Revision: 1, Uploader: { Name: 'ada', Grants: [{ Role: 'operator', Stack: 'shop' }] }, UnusedSince: 1 },
  },
  registryLogin: {
    ID: 'registry:shop/example.com',
    ...meta,
    Spec: { Registry: 'example.com', Stack: 'shop', Username: 'user', Helper: 'helper' },
    Internal: { Revision: 1, RegistryAuth: 'auth', Problem: 'problem' },
  },
  destination: {
    ID: 'destination:ops',
    ...meta,
    Spec: { Name: 'ops', Format: 'slack', Stacks: ['shop'], ClusterName: 'production', IntervalMs: 60_000 },
    Internal: {
      Revision: 1,
      Url: 'https://example.com/hook',
      Open: [{ Key: 'stack/shop', Message: 'message', Stack: 'shop', StartedAt: meta.CreatedAt }],
      ReportedFailures: ['key'],
      Outbox: [
        {
          ID: 'id',
          Events: [
            { Type: 'problem-ended', Key: 'key', Message: 'message', Time: meta.CreatedAt, StartedAt: meta.CreatedAt },
          ],
          OmittedEvents: 1,
          OpenProblems: 1,
        },
      ],
      DeliveredAt: meta.CreatedAt,
      Failure: { Reason: 'reason', Since: 1 },
    },
  },
  backupRepository: {
    ID: 'backup-repository',
    ...meta,
    Spec: {
      Location: 's3:https://example.com/bucket',
      Retention: { Last: 1, Hourly: 2, Daily: 3, Weekly: 4, Monthly: 5, Yearly: 6 },
      ClusterSchedule: '@daily',
    },
    Internal: {
      Revision: 1,
      Credentials: {
        Password: 'password',
        S3: { AccessKeyID: 'id', SecretAccessKey: 'key', Region: 'region', CACert: 'ca' },
        Sftp: { PrivateKey: 'key', KnownHosts: 'hosts' },
      },
      SetAt: 1,
      Maintenance: { At: 2, Error: 'error' },
    },
  },
  backupRecord: {
    ID: 'backup:service1',
    ...meta,
    Spec: {
      Subject: 'service1',
      Location: '/backups',
      Request: { ID: 'request2', CopiesFiles: true },
      ProgressBytes: 1,
      Attempt: { RequestID: 'request1', StartedAt: 2, FinishedAt: 3, Error: 'error', Failures: 1 },
      SucceededAt: 1,
      Snapshots: [{ ID: '0123abcd', Kind: 'files', NodeID: 'node1' as NodeId, Volumes: ['data'], SizeBytes: 1, At: 1 }],
    },
    Internal: { Revision: 1 },
  },
  volumeRestore: {
    ID: 'restore1',
    ...meta,
    Spec: {
      NodeID: 'node1' as NodeId,
      Hostname: 'host1',
      Stack: 'shop',
      Volumes: [
        { Volume: { Name: 'data', Labels: { a: 'b' } }, Snapshot: { ID: '0123abcd', Path: '/data.tar', SizeBytes: 1 } },
      ],
      HeldSlots: ['service1#1'],
      MovedSlots: [{ ServiceID: 'service1' as ServiceId, Slot: 1 }],
    },
    Status: {
      Phase: 'failed',
      Error: 'error',
      ProgressBytes: 1,
      Receipts: ['1-1'],
      KeptVolumes: ['old'],
      NeedsCleanup: true,
      FinishedAt: 1,
    },
    Internal: { Revision: 1 },
  },
  volumeHold: {
    ID: 'hold:restore1',
    ...meta,
    Spec: { Slots: ['service1#1'], Reason: 'a restore' },
    Internal: { Revision: 1 },
  },
  volumeLocation: {
    ID: 'service1:1',
    ...meta,
    ServiceID: 'service1' as ServiceId,
    Slot: 1,
    NodeID: 'node1' as NodeId,
    Hostname: 'host1',
    Volumes: ['data'],
    TaskVersion: 1,
    Internal: { Revision: 1 },
  },
};
