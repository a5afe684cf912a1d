/**
 * The responses of `/ruche/v1`. The TypeScript types and the OpenAPI description are both derived from these schemas.
 * This file depends only on TypeBox and the model, so a browser application can import its types.
 */

import * as Type from 'typebox';
import {
  conditionTypes,
  MAX_MOVES,
  MAX_USAGE_SAMPLES,
  MAX_USAGE_WINDOW_MS,
  rebalanceStates,
  runStates,
  type TaskState,
  taskStateOrder,
  type UpdateState,
  USAGE_INTERVAL_MS,
} from '../model/index.ts';
import { flag, integer, JSON_LINES, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';
import { standbySummarySchema } from './protection.ts';
import { remediesSchema } from './remedies.ts';

const optional = Type.Optional;

/** The changes of a service whose progress a client can follow. */
export const changeKinds = ['update', 'repeat', 'rollback', 'scale'] as const;

const labels = Type.Unsafe<Readonly<Record<string, string>>>({ type: 'object', additionalProperties: text() });
const taskState = oneOf(...(Object.keys(taskStateOrder) as TaskState[]));
const stack = optional(text('The stack that the object belongs to.'));
const version = integer('Changes with the spec. It is `Version.Index` in the Docker API.');
const resources = named('Resources', { NanoCPUs: integer(), MemoryBytes: integer() });

export const errorSchema = named('Error', { message: text(), Remedies: remediesSchema });

const nodeCondition = named('NodeCondition', {
  Type: oneOf(...conditionTypes),
  Label: text('A short name for people.'),
  Message: text('The cause.'),
  Fix: text('What to do.'),
});

const runtimeWarning = named('RuntimeWarning', {
  Message: text('Names a runc with known escapes. This does not make the cluster degraded.'),
  Fix: text('What to install.'),
});

const nodeSummary = named('NodeSummary', {
  Kind: oneOf('node'),
  ID: text(),
  Name: text('The hostname.'),
  Version: version,
  Role: oneOf('manager', 'worker'),
  WasManager: optional(flag('Set on a worker that has been a manager, and may still have the CA key.')),
  Availability: oneOf('active', 'pause', 'drain'),
  State: oneOf('unknown', 'down', 'ready', 'disconnected'),
  Message: text(),
  Addr: text(),
  Labels: labels,
  Resources: resources,
  DiskPressure: flag(),
  Conditions: list(nodeCondition, 'What the node cannot do although it is ready.'),
  RuntimeWarning: optional(runtimeWarning),
  Remedies: remediesSchema,
  Reachability: optional(oneOf('unknown', 'unreachable', 'reachable')),
});
export type NodeSummary = Type.Static<typeof nodeSummary>;

const rollout = named('Rollout', {
  State: oneOf<UpdateState>(
    'updating',
    'paused',
    'completed',
    'rollback_started',
    'rollback_paused',
    'rollback_completed',
  ),
  Message: text(),
  StartedAt: time(),
  CompletedAt: optional(time()),
  Canary: optional(oneOf('starting', 'waiting')),
  Obstacle: optional(text('Why the availability budget or a disconnected node holds the update back.')),
  UpdatedTasks: optional(integer('The number of running tasks with the current spec. Absent after completion.')),
});

const rebalanceStatusSchema = named('RebalanceStatus', {
  ServiceID: text(),
  ServiceName: text(),
  State: oneOf(...rebalanceStates),
  Planned: integer('The number of moves.'),
  Moved: integer('The number of moves that have finished.'),
  ChangedAt: time(),
  Reason: optional(text('Why the rebalancing ended before all moves had finished.')),
});
export type RebalanceStatus = Type.Static<typeof rebalanceStatusSchema>;
export const rebalanceListSchema = list(rebalanceStatusSchema);

const budgetStatus = named('BudgetStatus', {
  MaxUnavailable: integer(),
  Unavailable: list(text(), 'Describes each replica that is down or not ready.'),
  Blocked: list(
    Type.Object({ Operation: oneOf('update', 'drain'), NodeID: optional(text('The drained node.')), Message: text() }),
    'The operations that wait for the budget.',
  ),
});

const serviceSummary = named('ServiceSummary', {
  Kind: oneOf('service'),
  ID: text(),
  Name: text(),
  Stack: stack,
  Version: version,
  Mode: oneOf('replicated', 'global', 'replicated-job', 'global-job'),
  Image: text(),
  RunningTasks: integer(),
  UnreadyTasks: optional(integer('The number of running tasks that fail their readiness probe, if any do.')),
  DesiredTasks: integer(),
  CompletedTasks: integer(),
  StopsWithoutQuorum: optional(flag('Set if the nodes stop its tasks while they cannot reach a quorum of managers.')),
  Ports: list(
    named('Port', {
      Protocol: text(),
      TargetPort: integer(),
      PublishedPort: integer(),
      PublishMode: text(),
      Addresses: optional(list(text())),
    }),
  ),
  Rollout: optional(rollout),
  Rebalance: optional(rebalanceStatusSchema),
  Budget: optional(budgetStatus),
  // Only a scheduled job has this field. It is `running` if any run is active, and otherwise the result of the last one.
  Run: optional(oneOf('none', ...runStates)),
  // A rollback of the stack restored the spec of this job without running it.
  Skipped: optional(flag()),
  Completed: optional(flag('Set for a one-shot service that has done its work. Like a job, it then needs no task.')),
  Autoscaled: optional(flag()),
  UnsharedData: optional(list(text(), 'The volumes and host paths whose data further replicas would split.')),
  SharesDataWhenScaled: optional(flag('Further replicas would run on the node with that data instead, and share it.')),
});
export type ServiceSummary = Type.Static<typeof serviceSummary>;

const taskSummary = named('TaskSummary', {
  Kind: oneOf('task'),
  ID: text(),
  ServiceID: text(),
  Stack: stack,
  Slot: integer('0 for a global service.'),
  NodeID: optional(text()),
  SpecVersion: integer('Tasks of a service that have the same value have the same spec.'),
  State: taskState,
  DesiredState: taskState,
  Message: text(),
  Error: optional(text()),
  ExitCode: optional(integer()),
  Probes: optional(list(text(), 'The last reported result of each probe.')),
  // Only a running task with a primary probe has a role.
  Role: optional(oneOf('primary', 'standby')),
  Unready: optional(flag('Set if the task is running, but fails its readiness probe.')),
  CreatedAt: time(),
  Since: time('When the task entered its state.'),
  Reserved: optional(resources),
});
export type TaskSummary = Type.Static<typeof taskSummary>;

const namedSummary = named('NamedSummary', {
  Kind: oneOf('network', 'secret', 'config'),
  ID: text(),
  Name: text(),
  VersionOf: optional(text('The name that all versions of a secret or config share, if it is another one.')),
  Stack: stack,
  Version: version,
});
export type NamedSummary = Type.Static<typeof namedSummary>;

export const feedKinds = ['node', 'service', 'task', 'network', 'secret', 'config'] as const;
export type FeedKind = (typeof feedKinds)[number];

const feedObject = Type.Union([nodeSummary, serviceSummary, taskSummary, namedSummary], { title: 'FeedObject' });
export type FeedObject = Type.Static<typeof feedObject>;

export const feedMessageSchema = Type.Union(
  [
    named('FeedReset', { Type: oneOf('reset') }, 'Discard all objects and the cursor. A snapshot follows.'),
    named('FeedChanges', {
      Type: oneOf('changes'),
      Put: list(feedObject, 'Objects to add or replace.'),
      Remove: list(Type.Object({ Kind: oneOf(...feedKinds), ID: text() }), 'The client may not have all of them.'),
    }),
    named(
      'FeedSync',
      {
        Type: oneOf('sync'),
        Cursor: text(),
        Leader: optional(text('The node ID of the leader. Without a leader, the objects may be out of date.')),
      },
      'The client has every change up to the cursor. An idle feed repeats this message every 5 seconds.',
    ),
  ],
  { title: 'FeedMessage' },
);
export type FeedMessage = Type.Static<typeof feedMessageSchema>;

const problem = named(
  'Problem',
  {
    Reason: oneOf(
      'placement',
      'budget',
      'network',
      'image',
      'crash',
      'health',
      'probe',
      'start',
      'node',
      'exited',
      'stopped',
      'waiting',
    ),
    Message: text(),
    Hint: optional(text('What happens next, or what to do.')),
    Remedies: remediesSchema,
    Current: flag('False if the tasks failed recently, but are no longer missing.'),
    Count: integer('The number of replicas that have this problem.'),
    Task: optional(Type.Object({ ID: text(), Name: text(), Node: optional(text()), Since: time() })),
    Logs: optional(list(text(), 'The last lines that the task wrote.')),
    LogsError: optional(text('Why the log could not be read.')),
  },
  'A reason why tasks do not run. `Task` is the most recent of them.',
);
export type Problem = Type.Static<typeof problem>;

export const explanationSchema = named('Explanation', {
  Service: optional(serviceSummary),
  Task: optional(taskSummary),
  Image: optional(text("The service's image, and what its tag is pinned to.")),
  UserNamespace: optional(text('Why tasks of the service run without user namespaces, or what those may break.')),
  LastKill: optional(text('Why the task of the service that was stopped last had to be killed.')),
  Probes: optional(list(Type.Object({ Result: text(), Count: integer('The number of tasks with this result.') }))),
  Members: optional(
    list(
      Type.Object({ Task: taskSummary, Node: text(), IsNodeDown: flag() }),
      'The current tasks of a service with a primary probe.',
    ),
  ),
  Problems: list(problem),
  OmittedProblems: integer('The number of problems beyond the limit of the list.'),
});
export type Explanation = Type.Static<typeof explanationSchema>;

const nodePlacement = named('NodePlacement', {
  ID: text(),
  Hostname: text(),
  Fits: flag('Whether the node could run one more task.'),
  Reasons: list(Type.Object({ Filter: text(), Text: text() })),
  Tasks: integer(),
  TasksOfService: integer(),
  Failures: integer('The number of tasks with this spec that failed on the node in the last 5 minutes.'),
  Avoided: flag('Whether the scheduler prefers other nodes because of those failures.'),
  Volumes: optional(list(Type.Object({ Slot: integer(), Text: text() }))),
});
export type NodePlacement = Type.Static<typeof nodePlacement>;

const drainEffect = named('DrainEffect', {
  ServiceID: text(),
  Tasks: integer("The number of the service's tasks with this outcome."),
  Outcome: oneOf('moves', 'moves-without-data', 'stops', 'pending'),
  UsesStandby: optional(flag('Whether the tasks move to their standby, with all data.')),
  Reason: text(),
});
export type DrainEffect = Type.Static<typeof drainEffect>;

const risk = named('Risk', {
  Kind: oneOf('quorum', 'data', 'down', 'unplaced', 'ingress', 'blocked', 'failover'),
  Critical: flag('False if the service keeps running with fewer replicas than it should have, or fails over.'),
  ServiceID: optional(text()),
  Message: text(),
  Fix: text(),
  Remedies: remediesSchema,
});
export type Risk = Type.Static<typeof risk>;

const serviceForecast = named('ServiceForecast', {
  ID: text(),
  Name: text(),
  Before: integer('The number of replicas that run before the scenario.'),
  After: integer(),
  Moved: integer(),
  Started: integer(),
  Stopped: integer(),
  Unplaced: integer(),
  Interrupted: flag('Whether all running tasks are replaced.'),
  UsesStandby: optional(flag('Set if a replica continues on its standby.')),
  Destinations: list(Type.Object({ ID: text(), Name: text(), Tasks: integer() }), 'The nodes that get new tasks.'),
});
export type ServiceForecast = Type.Static<typeof serviceForecast>;

const domainForecast = named('DomainForecast', {
  Host: text(),
  Outcome: oneOf('reachable', 'depends', 'unreachable'),
  Reason: text(),
});
export type DomainForecast = Type.Static<typeof domainForecast>;

const unconverged = list(
  text(),
  'The services that are missing tasks now. The prediction starts those that get a node.',
);

export const whatIfSchema = named('WhatIf', {
  Survives: flag('False if any risk is critical.'),
  Unconverged: unconverged,
  Lost: list(text(), 'The names of the nodes that fail.'),
  Drained: list(text()),
  Quorum: Type.Object({ Managers: integer(), Remaining: integer(), Holds: flag() }),
  Services: list(serviceForecast, 'The affected services that the caller may see.'),
  Domains: optional(list(domainForecast, 'The host names of the routes that the caller may see.')),
  Risks: list(risk),
});
export type WhatIf = Type.Static<typeof whatIfSchema>;

export const resilienceSchema = named('Resilience', {
  Survives: flag('False if any node is a single point of failure.'),
  Unconverged: unconverged,
  NodesTried: integer(),
  Domains: optional(list(domainForecast, 'The worst outcome for each host name.')),
  Nodes: list(Type.Object({ ID: text(), Name: text(), Risks: list(risk) }), 'The nodes whose loss has a risk.'),
});
export type Resilience = Type.Static<typeof resilienceSchema>;

const versionStatus = named('VersionStatus', {
  Image: text(),
  Tasks: integer('The number of tasks that are meant to run.'),
  Ready: integer('The number of tasks that receive traffic.'),
  Failures: integer('The number of tasks in the history that have ended on their own since the update started.'),
  RunningTaskIDs: list(text()),
});

const rolloutStatusSchema = named('RolloutStatus', {
  ServiceID: text(),
  ServiceName: text(),
  Version: version,
  Rollout: optional(rollout),
  DesiredTasks: integer('The number of tasks that the service should have, with any version.'),
  PromotesAt: optional(time('When the canary is promoted if its tasks keep running.')),
  Current: versionStatus,
  Previous: optional(versionStatus),
  DependsOn: optional(
    list(
      named('RolloutDependency', { Service: text(), Restart: flag('Whether this service restarts after that one.') }),
      "The `depends_on` of the service in its stack's running revision.",
    ),
  ),
});
export type RolloutStatus = Type.Static<typeof rolloutStatusSchema>;

export const entryPointResponseSchema = named('EntryPointResponse', {
  Service: text("The service's name."),
  Name: text('The name of the route, or a colon and the port of the container.'),
  Address: text(),
  Status: optional(integer('The HTTP status.')),
  Error: optional(text('What happened instead of a response.')),
});
export type EntryPointResponse = Type.Static<typeof entryPointResponseSchema>;

const changeProgressSchema = named('ChangeProgress', {
  State: oneOf('waiting', 'succeeded', 'failed'),
  Ready: integer('The number of replicas that are ready with the change, or have completed.'),
  Desired: integer(),
  Message: optional(text('What the change waits for, or why it has failed.')),
});
export type ChangeProgress = Type.Static<typeof changeProgressSchema>;

const taskMove = { Task: text('The ID of the running task.'), To: text('The ID of the node that it moves to.') };

export const rebalancePlanSchema = named('RebalancePlan', {
  Services: list(
    Type.Object({
      ID: text(),
      Name: text(),
      Moves: list(Type.Object({ ...taskMove, Slot: integer(), FromName: text(), ToName: text() })),
      IsPartial: flag('Whether the service has reached the limit of moves for one plan.'),
    }),
    'The services with tasks to move.',
  ),
  Skipped: list(
    Type.Object({ ID: text(), Name: text(), Reason: text(), IsTemporary: flag() }),
    'The services whose tasks cannot move.',
  ),
});
export type RebalancePlan = Type.Static<typeof rebalancePlanSchema>;

const rebalanceRequestSchema = Type.Object(
  { Moves: Type.Array(Type.Object(taskMove, { additionalProperties: false }), { minItems: 1, maxItems: MAX_MOVES }) },
  { title: 'RebalanceRequest', additionalProperties: false },
);

const certificateStatusSchema = named('IngressCertificate', {
  Source: text('acme, internal or secret:NAME.'),
  State: oneOf('valid', 'issuing', 'expiring', 'failing'),
  ExpiresAt: optional(time()),
  RetryAt: optional(time()),
  Problem: optional(text('What needs attention. A renewal in progress is not a problem.')),
});
export type CertificateStatus = Type.Static<typeof certificateStatusSchema>;

const dnsProviderSchema = Type.Object(
  {
    Name: Type.String({ pattern: '^[a-z0-9][a-z0-9-]{0,39}$', description: "The provider's code in lego." }),
    Credentials: Type.Record(
      Type.String({ pattern: '^[A-Z][A-Z0-9_]{0,99}$' }),
      Type.String({ pattern: '^[^\\x00]*$', maxLength: 16_384 }),
      {
        additionalProperties: false,
        maxProperties: 50,
        description: "The provider's environment variables. No response contains them.",
      },
    ),
    Resolvers: Type.Array(Type.String({ pattern: '^[\\w.:\\[\\]-]{1,260}$' }), { maxItems: 10 }),
  },
  { additionalProperties: false },
);

const externalAccountSchema = Type.Object(
  { KeyID: Type.String({ pattern: '^[!-~]{1,256}$' }), HMACKey: Type.String({ pattern: '^[\\w+/-]{16,1024}={0,2}$' }) },
  { additionalProperties: false },
);

const acmeSettingsSchema = Type.Object(
  {
    DNSProvider: optional(Type.Union([dnsProviderSchema, Type.Null()])),
    ExternalAccount: optional(Type.Union([externalAccountSchema, Type.Null()])),
  },
  {
    title: 'ACMESettings',
    description: 'An absent field keeps its setting, and null removes it.',
    additionalProperties: false,
  },
);

const dnsZoneStatus = named('DNSZoneStatus', {
  Name: text(),
  Delegation: oneOf('correct', 'missing', 'wrong', 'unknown'),
  Records: list(
    Type.Object({ Name: text(), Type: oneOf('NS', 'A', 'AAAA'), Value: text() }),
    'The records that the parent zone needs.',
  ),
  Nodes: list(
    Type.Object({
      ID: text(),
      Name: text(),
      Addresses: list(text()),
      State: oneOf('healthy', 'unhealthy', 'drained'),
      NameServer: optional(oneOf('running', 'starting', 'failing', 'down')),
      Delegated: flag('Whether the parent zone names the node. If that is unknown, it is true for all name servers.'),
    }),
    'The nodes whose addresses are in the answers while they are healthy.',
  ),
  Problems: list(text()),
});
export type DnsZoneStatus = Type.Static<typeof dnsZoneStatus>;

const ingressStatusSchema = named('IngressStatus', {
  Enabled: flag(),
  HTTPPort: integer(),
  HTTPSPort: integer(),
  NodeLabel: optional(text('The label of the ingress nodes, as KEY=VALUE. If it is absent, all nodes run the proxy.')),
  TrustedProxies: list(text()),
  ProxyProtocol: flag(),
  DefaultTLS: oneOf('acme', 'internal'),
  ACMEDirectory: text(),
  DNSProvider: optional(text('The provider for DNS-01 challenges.')),
  ExternalAccount: optional(text('The key ID of the external account binding.')),
  DefaultCertificate: optional(Type.Object({ Host: text(), Problem: optional(text()) })),
  AccessLog: optional(text('Where the proxies log requests.')),
  FloatingAddress: optional(
    Type.Object({
      Address: text(),
      Holders: list(text(), 'The names of the nodes that are up and have the address. There should be exactly one.'),
      Problems: list(text()),
    }),
  ),
  DNSZone: optional(dnsZoneStatus),
  Problem: optional(text('Why no node serves the routes.')),
  Network: optional(
    Type.Object({
      ID: text(),
      Addresses: integer('The number of tasks and nodes that the ingress network can hold.'),
      Replaceable: flag('Whether the network has default settings and no service uses it.'),
    }),
  ),
  CACertificate: optional(text('The internal CA in PEM format. It is created when the ingress is first enabled.')),
  Nodes: list(
    named('IngressNode', {
      ID: text(),
      Name: text(),
      Addr: text(),
      State: oneOf('running', 'starting', 'failing', 'down'),
      Problem: optional(text('Why the proxy does not run, or runs with an outdated configuration.')),
      HealthProblem: optional(text('Why the health URL of a running proxy fails or cannot be trusted.')),
    }),
  ),
  Routes: list(
    named('IngressRoute', {
      Host: text(),
      Path: text(),
      ServiceID: text(),
      Service: text(),
      Stack: stack,
      Port: integer('The port of the tasks.'),
      Tasks: integer('The number of tasks that receive requests.'),
      RedirectTo: optional(text('The host name to which this one redirects.')),
      Passthrough: optional(
        flag('TLS goes to the service unopened, so the route has no certificate, and its path is empty.'),
      ),
      BasicAuth: optional(flag('The route requires a password.')),
      Maintenance: optional(flag('The route shows the maintenance page.')),
      Withheld: optional(flag('Another service gets the requests, because the route is moving between the two.')),
      Omitted: optional(flag('A proxy has left the route out of its configuration, and responds with status 503.')),
      Problem: optional(
        text('Why the route has no working task or is omitted, or why its requests go to another service.'),
      ),
      Certificate: optional(certificateStatusSchema),
    }),
    'One entry for each host name and path in the stacks that the user may see.',
  ),
});
export type IngressStatus = Type.Static<typeof ingressStatusSchema>;

export const statusSchema = named('ClusterStatus', {
  ClusterID: text(),
  Health: oneOf('healthy', 'degraded', 'outage', 'unavailable'),
  Diagnosis: optional(
    Type.Object({
      Cause: text('The likely cause of the worst problem.'),
      Remedy: optional(text('What to do first. It is absent if the cause includes that, or if there is no advice.')),
      Remedies: remediesSchema,
    }),
  ),
  FeatureLevel: integer("The cluster's feature level."),
  Quorum: Type.Object({
    Available: flag("If false, the rest of the response is this manager's last known state."),
    Problem: optional(text('Why this manager has no leader, and what to do.')),
    Required: integer('The number of managers that form a majority.'),
    FailuresTolerated: integer('The number of further managers that can fail.'),
    Managers: list(
      named('ManagerStatus', {
        ID: text(),
        Name: text(),
        Addr: text(),
        Leader: flag(),
        Reachable: flag(),
        Lag: optional(integer('The number of log entries that a follower is missing. Only the leader reports it.')),
      }),
    ),
  }),
  Nodes: Type.Object({
    Total: integer(),
    Ready: integer(),
    SlowedHeartbeatMs: optional(
      integer("The heartbeat period of workers, if the cluster's size has made it longer than the default."),
    ),
    Attention: list(nodeSummary, 'The nodes that are not ready, are not active or have a condition.'),
  }),
  Services: Type.Object({
    Total: integer(),
    RunningTasks: integer(),
    Unconverged: list(Type.Object({ Service: serviceSummary, Problem: optional(problem), Remedies: remediesSchema })),
  }),
  Rollouts: list(serviceSummary, 'The services with an update or rollback that is in progress or paused.'),
  Standbys: optional(list(standbySummarySchema)),
  Backups: optional(
    list(
      Type.Object({
        Service: text(),
        Schedule: text(),
        AgeMs: optional(integer('The writes of this long would be lost with all servers. Without it, all data would.')),
      }),
      'The services with scheduled or continuous backups.',
    ),
  ),
  Failovers: optional(
    list(
      named('FailoverProgress', {
        Services: list(text(), 'The names of the services that fail over together.'),
        Stack: stack,
        NodeID: text('The node that has failed.'),
        Hostname: text(),
        StandbyHostname: text(),
        RemainingSeconds: integer(
          'An estimate of the time until their tasks have started, which excludes the recovery of the application. It is 0 while they start.',
        ),
      }),
      'The automatic failovers that nothing is blocking, from the failure until their tasks are ready.',
    ),
  ),
  Warnings: list(
    named('Warning', {
      Code: optional(text('The kind of warning, such as `backup`.')),
      Subject: optional(text('The name of the stack, or else `cluster`. The key can identify an object in it.')),
      Message: text(),
      Stack: stack,
      Key: optional(
        text('Present if the warning makes the cluster degraded. It stays the same while the cause lasts.'),
      ),
      Remedies: remediesSchema,
    }),
  ),
});
export type ClusterStatus = Type.Static<typeof statusSchema>;
export type FailoverProgress = NonNullable<ClusterStatus['Failovers']>[number];

const usedCpu = integer('The mean CPU usage since the previous sample. One busy core is 1,000,000,000.');
const taskSample = named('TaskSample', {
  Time: time(),
  NanoCPUs: usedCpu,
  MemoryBytes: integer('The working set, which excludes inactive file caches.'),
  NetworkReceiveRate: integer('In bytes per second, like the other rates.'),
  NetworkTransmitRate: integer(),
  DiskReadRate: integer(),
  DiskWriteRate: integer(),
});
export type TaskSample = Type.Static<typeof taskSample>;

const nodeSample = named('NodeSample', {
  Time: time(),
  NanoCPUs: usedCpu,
  TotalNanoCPUs: integer(),
  MemoryBytes: integer('The memory that is not available to new processes.'),
  TotalMemoryBytes: integer(),
  DiskBytes: integer('The used space of the fullest file system that has state, images or volumes.'),
  TotalDiskBytes: integer(),
});
export type NodeSample = Type.Static<typeof nodeSample>;

const latestSamples = list(named('LatestSample', { ID: text(), Sample: taskSample }));
const missingNodes = list(named('MissingNode', { ID: text(), Error: text() }), 'The nodes that did not report.');

export const clusterUsageSchema = named('ClusterUsage', {
  Nodes: list(Type.Object({ ID: text(), Sample: nodeSample })),
  Services: latestSamples,
  Missing: missingNodes,
});
export type ClusterUsage = Type.Static<typeof clusterUsageSchema>;

const step = integer('The time between samples. Above 10, a sample is the mean of the period that starts at its time.');

export const nodeUsageSchema = named('NodeUsage', {
  StepSeconds: step,
  Samples: list(nodeSample, 'Oldest first.'),
  Tasks: latestSamples,
  Missing: missingNodes,
});
export type NodeUsage = Type.Static<typeof nodeUsageSchema>;

export const workloadUsageSchema = named('WorkloadUsage', {
  StepSeconds: step,
  Samples: list(taskSample, 'The sum over all tasks, oldest first.'),
  Tasks: latestSamples,
  Missing: missingNodes,
});
export type WorkloadUsage = Type.Static<typeof workloadUsageSchema>;

const trafficSample = named('TrafficSample', {
  Time: time(),
  Seconds: integer(
    'The time over which the rates are means. It is less than a step if the proxies ran only for a part of it.',
  ),
  RequestRate: Type.Number({ description: 'The finished requests per second.' }),
  ErrorRate: Type.Number({ description: "The responses with a status of 5xx per second, including the proxy's own." }),
  ResponseMs: optional(
    integer(
      "The mean time until the response headers, over each proxy's last 1,024 requests. Absent without requests.",
    ),
  ),
  MedianResponseMs: optional(
    integer(
      'The median time until the response headers in this step, estimated from a histogram that ends at one minute.',
    ),
  ),
  P99ResponseMs: optional(integer('The 99th percentile of the same times. Both are absent without responses.')),
});
const trafficSchema = named('Traffic', {
  StepSeconds: step,
  Samples: list(
    trafficSample,
    'The sum over all proxies, oldest first. A sum of zero is left out if a missing node may have had requests.',
  ),
  Missing: missingNodes,
});
export type Traffic = Type.Static<typeof trafficSchema>;

const slowPath = named('SlowPath', {
  Method: text(),
  Host: text(),
  Path: text('A star stands for a number, a UUID or a digest.'),
  Requests: integer(),
  MedianMs: integer('The time until the response headers.'),
  P99Ms: integer(),
});
export type SlowPath = Type.Static<typeof slowPath>;

const slowPathsSchema = named('SlowPaths', {
  Paths: list(slowPath, 'The ten paths with the highest median, slowest first.'),
  Requests: integer('The number of requests that were read. These are the newest 10,000 in the window.'),
  Problems: list(text(), 'Why requests may be missing.'),
});
export type SlowPaths = Type.Static<typeof slowPathsSchema>;

const volumeUsageSchema = named('VolumeUsage', {
  StepSeconds: step,
  Samples: list(
    Type.Object({ Time: time(), SizeBytes: integer() }),
    'Oldest first, while a task has mounted it on this node.',
  ),
  Missing: missingNodes,
});
export type VolumeUsage = Type.Static<typeof volumeUsageSchema>;

const DEFAULT_WINDOW_SECONDS = (MAX_USAGE_SAMPLES * USAGE_INTERVAL_MS) / 1_000;
/** Nodes store the means of services, but not of tasks. */
export const maxUsageWindowSeconds = {
  node: MAX_USAGE_WINDOW_MS / 1_000,
  service: MAX_USAGE_WINDOW_MS / 1_000,
  task: DEFAULT_WINDOW_SECONDS,
};
const usageQuery = (maximum: number) => ({
  window: Type.Integer({ description: 'In seconds.', minimum: 1, maximum, default: DEFAULT_WINDOW_SECONDS }),
});
const canaryQuery = {
  version: integer("The service's version. It ensures that the decision applies to the canary that was reviewed."),
};

export const clusterOperations = {
  'GET /feed': {
    id: 'followFeed',
    summary: 'Follow the objects of the cluster: a snapshot, then changes',
    permission: ['event', 'list'],
    deadline: 'unbounded',
    query: {
      cursor: text('The cursor of the last `sync` message from any manager. The other parameters must be unchanged.'),
      kinds: text(`A comma-separated subset of: ${feedKinds.join(', ')}.`),
      stack: list(text(), 'Sends only the nodes and the objects of this stack.'),
    },
    response: feedMessageSchema,
    contentType: JSON_LINES,
  },
  'GET /ingress': {
    id: 'getIngress',
    summary: 'Get the settings, nodes and routes of the HTTP ingress',
    permission: ['cluster', 'read'],
    response: ingressStatusSchema,
  },
  'POST /ingress/acme': {
    id: 'updateIngressAcme',
    summary: 'Set the DNS provider or the external account binding for ACME, and repeat the orders that have failed',
    permission: ['cluster', 'update'],
    request: acmeSettingsSchema,
    response: ingressStatusSchema,
  },
  'POST /ingress/certificates/{id}/renew': {
    id: 'renewIngressCertificate',
    summary: 'Start to get a new certificate for a host name, without waiting for its renewal time or a backoff',
    permission: ['cluster', 'update'],
    response: certificateStatusSchema,
  },
  'GET /rebalance/plan': {
    id: 'planRebalance',
    summary: 'List the moves that would restore the spread of tasks',
    permission: ['cluster', 'read'],
    deadline: 'unbounded',
    query: {
      service: list(text(), 'A service to move. The default is all services that the caller operates.'),
    },
    response: rebalancePlanSchema,
  },
  'GET /rebalance': {
    id: 'listRebalancings',
    summary: 'Get the current or last rebalancing of each service that has had one',
    permission: ['cluster', 'read'],
    response: rebalanceListSchema,
  },
  'POST /services/{id}/rebalance': {
    id: 'startRebalance',
    summary: "Start the moves of a service's plan. The leader carries them out",
    permission: ['service', 'update'],
    request: rebalanceRequestSchema,
    response: rebalanceStatusSchema,
  },
  'POST /services/{id}/rebalance/cancel': {
    id: 'cancelRebalance',
    summary: 'Cancel the remaining moves of a service',
    permission: ['service', 'update'],
    response: rebalanceStatusSchema,
  },
  'GET /openapi.json': {
    id: 'getOpenApi',
    summary: 'Get this description',
    permission: ['system', 'read'],
    response: Type.Object({ paths: Type.Record(text(), Type.Record(text(), Type.Unknown())) }),
  },
  'GET /services/{id}/explanation': {
    id: 'explainService',
    summary: 'Explain why the tasks of a service are not running',
    // An explanation quotes the output of containers.
    permission: ['service', 'logs'],
    response: explanationSchema,
  },
  'GET /tasks/{id}/explanation': {
    id: 'explainTask',
    summary: 'Explain why a task is not running',
    // An explanation quotes the output of containers.
    permission: ['task', 'logs'],
    response: explanationSchema,
  },
  'GET /services/{id}/placement': {
    id: 'getServicePlacement',
    summary: 'Explain whether each node could run another task of a service',
    permission: ['service', 'read'],
    response: list(nodePlacement),
  },
  'GET /tasks/{id}/placement': {
    id: 'getTaskPlacement',
    summary: 'Explain whether each node could run another task with the spec of a task',
    permission: ['task', 'read'],
    response: list(nodePlacement),
  },
  'GET /services/{id}/rollout': {
    id: 'getRollout',
    summary: 'Compare the new and the previous version of a service',
    permission: ['service', 'read'],
    response: rolloutStatusSchema,
  },
  'GET /services/{id}/responses': {
    id: 'getServiceResponses',
    summary: "Send the requests of a release check to a ready task, and get the task's responses",
    permission: ['service', 'read'],
    response: named('ServiceResponses', { Responses: list(entryPointResponseSchema) }),
  },
  'GET /services/{id}/progress': {
    id: 'getChangeProgress',
    summary: 'Say whether the replicas of a service are stable after an update, a rollback or scaling',
    permission: ['service', 'read'],
    requiredQuery: {
      version: integer("The service's version after the change."),
      kind: oneOf(...changeKinds),
    },
    response: changeProgressSchema,
  },
  'POST /services/{id}/rollout/promote': {
    id: 'promoteCanary',
    summary: 'Continue an update that has a canary with all other replicas',
    permission: ['service', 'update'],
    requiredQuery: canaryQuery,
    response: rolloutStatusSchema,
  },
  'POST /services/{id}/rollout/force': {
    id: 'forceRollout',
    summary: 'Continue an update or a drain that waits for the availability budget or a disconnected node',
    permission: ['service', 'update'],
    requiredQuery: { version: integer("The service's version.") },
    response: rolloutStatusSchema,
  },
  'POST /services/{id}/rollout/abort': {
    id: 'abortCanary',
    summary: 'Return a service that has a canary to its previous version',
    permission: ['service', 'update'],
    requiredQuery: canaryQuery,
    response: rolloutStatusSchema,
  },
  'POST /services/{id}/restart': {
    id: 'restartService',
    summary: 'Replace all tasks of a service, and keep its pinned image',
    permission: ['service', 'update'],
    requiredQuery: { version: integer("The service's version. It keeps a repeated request from restarting it twice.") },
    query: { repeat: flag('With `true`, a job or a service that has completed runs again.') },
    response: rolloutStatusSchema,
  },
  'GET /status': {
    id: 'getStatus',
    summary: 'Get the health of the cluster and what needs attention',
    permission: ['cluster', 'read'],
    response: statusSchema,
  },
  'GET /usage': {
    id: 'getUsage',
    summary: 'Get the current resource usage of all nodes and services',
    permission: ['cluster', 'read'],
    response: clusterUsageSchema,
  },
  'GET /what-if': {
    id: 'whatIf',
    summary: 'Predict the effect of failures, drains and scaling',
    permission: ['cluster', 'read'],
    deadline: 'unbounded',
    query: {
      lose: list(text(), 'A node that fails.'),
      'lose-label': list(text(), 'A node label as KEY=VALUE. All nodes with it fail.'),
      drain: list(text(), 'A node that is drained.'),
      scale: list(text(), 'A new replica count, as SERVICE=COUNT.'),
    },
    response: whatIfSchema,
  },
  'GET /resilience': {
    id: 'getResilience',
    summary: 'Try the loss of each node, and list what does not survive it',
    permission: ['cluster', 'read'],
    deadline: 'unbounded',
    query: {
      recent: flag('With `true`, the result can be five minutes old, if no node or service has changed since.'),
    },
    response: resilienceSchema,
  },
  'GET /nodes/{id}/drain-preview': {
    id: 'previewDrain',
    summary: 'Predict what draining a node would do to its tasks',
    permission: ['node', 'read'],
    deadline: 'unbounded',
    response: list(drainEffect),
  },
  'GET /nodes/{id}/usage': {
    id: 'getNodeUsage',
    summary: 'Get the recent resource usage of a node',
    permission: ['node', 'read'],
    query: usageQuery(maxUsageWindowSeconds.node),
    response: nodeUsageSchema,
  },
  'GET /services/{id}/usage': {
    id: 'getServiceUsage',
    summary: 'Get the recent resource usage of a service',
    permission: ['service', 'read'],
    query: usageQuery(maxUsageWindowSeconds.service),
    response: workloadUsageSchema,
  },
  'GET /services/{id}/traffic': {
    id: 'getServiceTraffic',
    summary: 'Get the recent HTTP requests to the routes of a service',
    permission: ['service', 'read'],
    query: usageQuery(maxUsageWindowSeconds.service),
    response: trafficSchema,
  },
  'GET /stacks/{name}/traffic': {
    id: 'getStackTraffic',
    summary: 'Get the recent HTTP requests to the routes of a stack',
    permission: ['stack', 'read'],
    query: usageQuery(maxUsageWindowSeconds.service),
    response: trafficSchema,
  },
  'GET /stacks/{name}/slow-paths': {
    id: 'getSlowPaths',
    summary: 'List the slowest paths in the access log of a stack',
    permission: ['stack', 'read'],
    deadline: 'unbounded',
    query: usageQuery(maxUsageWindowSeconds.service),
    response: slowPathsSchema,
  },
  'GET /volume-records/{id}/usage': {
    id: 'getVolumeUsage',
    summary: 'Get the recent sizes of a volume',
    permission: ['volumeRecord', 'list'],
    query: usageQuery(maxUsageWindowSeconds.node),
    response: volumeUsageSchema,
  },
  'GET /tasks/{id}/usage': {
    id: 'getTaskUsage',
    summary: 'Get the recent resource usage of a task',
    permission: ['task', 'read'],
    query: usageQuery(maxUsageWindowSeconds.task),
    response: workloadUsageSchema,
  },
} as const satisfies Operations;
