/** The requests and responses under `/ruche/v1/stacks`. A browser application can import their types. */
import * as Type from 'typebox';
import {
  COMMAND,
  checkoutRecordSchema,
  dependencyConditions,
  deploymentStates,
  grantSchema,
  progressStates,
  projectEntrySchema,
  revisionOrigins,
  revisionSourceSchema,
  serviceActions,
  stackRequestSchema,
} from '../model/index.ts';
import { flag, integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';
import { standbySummarySchema } from './protection.ts';
import { remediesSchema } from './remedies.ts';
import { warningProperties } from './warnings.ts';

const optional = Type.Optional;

const revisionInfo = named('RevisionInfo', {
  Number: integer(),
  Origin: oneOf(...revisionOrigins),
  User: optional(text('Absent if the request came through a socket.')),
  Source: optional(revisionSourceSchema),
  CreatedAt: time(),
  EndedAt: optional(time()),
  State: oneOf(...deploymentStates),
  CopyOf: optional(integer('The revision that a manual rollback copied.')),
  RollbackTo: optional(integer('The revision that the stack returns to if this one fails.')),
  RollbackNeedsData: optional(
    flag('Set during a rollout that has upgraded a database, whose earlier image cannot open the data.'),
  ),
  Failure: optional(
    named('DeploymentFailure', { Service: optional(text()), Message: text(), TaskID: optional(text()) }),
  ),
  Notes: list(text()),
  Remedies: remediesSchema,
});
export type RevisionInfo = Type.Static<typeof revisionInfo>;

const previewSettingsSchema = named('PreviewSettings', {
  Enabled: flag(),
  Limit: integer('The number of previews that can exist at a time.'),
  TTLSeconds: integer('How long a preview stays after its last deployment.'),
  Allow: optional(
    Type.Unsafe<readonly string[]>(list(text(), 'The privileges that previews have beyond their own host names.')),
  ),
  Domain: optional(text('Previews get their host names below this domain, instead of below those of their stack.')),
  MaxReplicas: optional(
    integer('The most replicas of each service. The default is 1, or 5 if the replicas depend on each other.'),
  ),
  MemoryBytes: optional(integer('The budget for the memory limits of all previews together. The default is 8 GiB.')),
  MaxNetworks: optional(integer('The most networks of all previews together. The default is 50.')),
  DiskBytes: optional(integer('The disk space of all previews together on each node. The default is 20 GiB.')),
});

const previewUpdateSchema = Type.Object(
  {
    Enabled: flag('With `false`, the existing previews stay until they expire, but they cannot be deployed again.'),
    Limit: optional(Type.Integer({ minimum: 1, maximum: 1_000, description: 'a number from 1 to 1000' })),
    TTLSeconds: optional(Type.Integer({ minimum: 1, maximum: 365 * 86_400, description: 'a time of up to 365 days' })),
    Allow: grantSchema.properties.Allow,
    Domain: optional(Type.String({ maxLength: 180, description: 'a domain name, or an empty string to use none' })),
    MaxReplicas: optional(
      Type.Integer({ minimum: 0, maximum: 100, description: 'a number from 1 to 100, or 0 for the default' }),
    ),
    MemoryBytes: optional(
      Type.Integer({ minimum: 0, maximum: 2 ** 50, description: 'a number of bytes, or 0 for the default' }),
    ),
    MaxNetworks: optional(
      Type.Integer({ minimum: 0, maximum: 10_000, description: 'a number from 1 to 10000, or 0 for the default' }),
    ),
    DiskBytes: optional(
      Type.Integer({ minimum: 0, maximum: 2 ** 50, description: 'a number of bytes, or 0 for the default' }),
    ),
  },
  { title: 'PreviewUpdate', additionalProperties: false },
);

const summaryFields = {
  Name: text(),
  Services: integer('The number of services that exist now.'),
  Current: optional(integer('The last revision that ran completely.')),
  Latest: optional(revisionInfo),
  Previews: optional(previewSettingsSchema),
  Preview: optional(
    named(
      'Preview',
      {
        ExpiresAt: time(),
        IsComplete: flag('Whether it has had a deployment with all of its services.'),
        RemovalError: optional(text('Why its volumes have not been deleted yet.')),
      },
      'Only a preview has this. Its stack is named `STACK--preview-NAME`.',
    ),
  ),
};

const stackSummarySchema = named(
  'StackSummary',
  summaryFields,
  `A stack that only \`${COMMAND.dockerStackDeploy}\` has deployed has no revisions.`,
);
export type StackSummary = Type.Static<typeof stackSummarySchema>;

const stackInfoSchema = named('StackInfo', {
  ...summaryFields,
  Modified: flag('Whether the services differ from the current revision.'),
  RollbackTarget: optional(integer('The revision that a rollback restores by default, if there is one.')),
  History: list(revisionInfo, 'Oldest first.'),
  Volumes: list(
    named('StackVolume', { Name: text(), Service: text(), Slot: integer(), NodeID: text(), Hostname: text() }),
    'Where the local volumes were last used.',
  ),
});
export type StackInfo = Type.Static<typeof stackInfoSchema>;

const revisionSchema = named('Revision', {
  Revision: revisionInfo,
  Services: list(
    named('RevisionService', {
      Spec: Type.Unsafe<object>({ type: 'object', description: 'A service spec of the Docker API.' }),
      ImageDigest: optional(text('The digest or ID that the tag stood for.')),
      DependsOn: list(
        named('ServiceDependency', {
          Service: text(),
          Condition: oneOf(...dependencyConditions),
          Optional: optional(flag()),
          Restart: optional(flag()),
        }),
      ),
    }),
  ),
});
export type Revision = Type.Static<typeof revisionSchema>;

const serviceProgress = named('ServiceProgress', {
  Name: text(),
  Action: oneOf(...serviceActions),
  Job: flag(),
  State: oneOf(...progressStates),
  WaitsFor: list(text(), 'The services that it currently waits for.'),
  Message: optional(text('What the service waits for, or why it failed.')),
  TaskID: optional(text('The task that the message is about.')),
  Routine: optional(flag('The message is about a task that is starting without an error.')),
  AwaitsCheck: optional(flag('That task runs, but it has yet to pass its health check or its probes.')),
  StartPeriodSeconds: optional(integer('For how long the checks of a new task are expected to fail.')),
  AwaitsPromotion: optional(flag('The canary of the service runs, and it waits to be promoted.')),
  HasErrors: optional(flag('Its tasks get the traffic, but a route or a published port that worked before now fails.')),
  IsDown: optional(flag('A route or a published port worked before the release, and no task serves it now.')),
  Ready: integer('The number of tasks that have run or completed so far.'),
  Desired: integer(),
});

export const deploymentStatusSchema = named('DeploymentStatus', {
  Index: integer('Changes with every step. Pass it as `after` to wait for the next one.'),
  Revision: revisionInfo,
  Services: list(serviceProgress, 'Only the newest revision has them. They stop changing when a rollback starts.'),
  Rollback: list(serviceProgress, 'The services that the automatic rollback restores or removes.'),
  ComparesData: optional(flag('The automatic rollback continues only if the release has left its volumes unchanged.')),
  Suspended: flag('Whether the deadline is suspended.'),
  VolumeSteps: optional(
    Type.Object(
      {
        Started: list(text(), 'The IDs of the volume operations so far, oldest first.'),
        Remaining: integer('The number of steps that have not ended.'),
      },
      { description: 'The moves or restores that run before any service changes.' },
    ),
  ),
  VolumeProblems: optional(list(text(), 'The nodes on which a removal has left volumes, each with the reason.')),
  Advice: optional(
    Type.Object({
      Message: text('What to change if the services do not become ready. A failed revision has it among its notes.'),
      StartPeriodSeconds: integer('For how long the services may just be starting.'),
    }),
  ),
  FailureLog: optional(list(text(), 'The last lines of the task that failed the newest revision.')),
  FailureLogError: optional(text('Why those lines could not be read.')),
  FailureHint: optional(text('Advice, if the failure suggests that the user namespace of the task was its cause.')),
  Warnings: optional(
    list(text(), 'What the nodes have noticed about the services that the newest revision has changed.'),
  ),
  URLs: list(text(), 'The HTTP routes of the newest revision, once it has succeeded.'),
  Standbys: optional(list(standbySummarySchema, 'The standbys of the newest revision, once it has succeeded.')),
  UndoneJobs: optional(
    list(
      text(),
      'A message for each job whose writes a failover or a restore may have lost since that revision began.',
    ),
  ),
  URLProblems: optional(
    list(
      Type.Object({ URL: text(), Message: text(), Pending: flag('The certificate is being issued.') }),
      'The URLs that a visitor cannot use, or not with the requested certificate.',
    ),
  ),
});
export type DeploymentStatus = Type.Static<typeof deploymentStatusSchema>;

const rollbackRequestSchema = Type.Object(
  {
    Revision: optional(Type.Integer({ minimum: 1, description: 'a revision number' })),
    Data: optional(flag('Also restores the snapshots from the end of that revision, which discards all later writes.')),
    Accepted: optional(list(text(), 'What returns too, although a rollback keeps it by default. See `Omissions`.')),
    AcceptedStatus: optional(
      Type.Integer({ minimum: 400, maximum: 599, description: 'an HTTP status from 400 to 599' }),
    ),
    TimeoutSeconds: optional(Type.Integer({ minimum: 1, maximum: 2 ** 32, description: 'a number of seconds' })),
  },
  { title: 'RollbackRequest', additionalProperties: false },
);

const fieldChange = named('FieldChange', {
  Field: text('A name that resembles the key of a Compose file, such as `environment.PORT`.'),
  Action: oneOf('add', 'change', 'remove'),
  Before: optional(text()),
  After: optional(text()),
  Redacted: optional(flag('The values are left out, because they may contain a password. See `show-values`.')),
  OverwritesManual: optional(flag('Another command has changed this field since the last revision.')),
});
export type FieldChange = Type.Static<typeof fieldChange>;

const revisionChangesSchema = named('RevisionChanges', {
  From: optional(integer('The revision that this one is compared with. Absent if no earlier one is kept.')),
  Services: list(
    named('RevisionChange', { Name: text(), Action: oneOf('create', 'update', 'remove'), Fields: list(fieldChange) }),
    'Only the services that differ.',
  ),
});
export type RevisionChanges = Type.Static<typeof revisionChangesSchema>;

const serviceChange = named('ServiceChange', {
  Name: text(),
  Action: oneOf(...serviceActions),
  Mode: oneOf('replicated', 'global', 'replicated-job', 'global-job'),
  StartsTasks: flag('Whether all tasks of the service are new afterward.'),
  Reason: optional(text('Why the service is written although it matches the revision.')),
  WaitsFor: list(text(), 'The services that must first be ready, take over its routes, or give up a volume or a port.'),
  Tasks: named('TaskEffects', { Started: integer(), Replaced: integer(), Stopped: integer() }),
  Rollout: optional(
    named('PlannedRollout', {
      Order: oneOf('start-first', 'stop-first'),
      NeedsListener: optional(flag('Whether the old task stops first after all, unless it listens on a port.')),
      Canary: optional(integer('The number of tasks after which the update waits for its promotion.')),
      Parallelism: integer('0 means all at once.'),
      IsOneThenAll: optional(
        flag('Whether the other tasks are replaced together once the first one has passed its check.'),
      ),
    }),
  ),
  Check: optional(text('How the new version of the service will be judged.')),
  Fields: list(fieldChange, 'The differences from the live service, or from the defaults for a new one.'),
});

const omissionSchema = named('Omission', {
  Accept: text('The `CODE:NAME` that gives this up if the request lists it in `Accepted`.'),
  Message: text(),
  IsKept: optional(flag('A rollback keeps this unless it is accepted. Otherwise, the API refuses to apply the plan.')),
});
export type Omission = Type.Static<typeof omissionSchema>;

const planSchema = named('Plan', {
  Stack: text(),
  Revision: integer('The new revision, or the current one if the stack is unchanged.'),
  Current: optional(integer('The last revision that ran completely.')),
  CopyOf: optional(integer('The revision that a rollback copies.')),
  Adopts: optional(integer('The revision that first records the live services, because they match no other.')),
  Unchanged: flag('If true, the stack already runs what was requested, and there is no deployment.'),
  Fingerprint: text('Repeat the request with this value as `plan` to apply exactly this plan.'),
  Changes: list(serviceChange, 'All services, in the order of their dependencies.'),
  Objects: list(
    named('ObjectChange', {
      Kind: oneOf('network', 'secret', 'config'),
      Name: text(),
      Action: oneOf('create', 'update', 'relabel', 'remove'),
      Version: optional(text('The name of the version that has the new content.')),
    }),
  ),
  ManualChanges: list(
    named('ManualChange', { Name: text(), Action: oneOf('create', 'update', 'remove'), Fields: list(fieldChange) }),
    'What other commands have done to the services since the last revision.',
  ),
  Fit: optional(
    named(
      'Fit',
      {
        State: oneOf('fits', 'does-not-fit', 'unknown'),
        Reason: optional(text('Why it is unknown whether some tasks fit.')),
        Unplaced: list(
          named('UnplacedService', {
            Service: text(),
            Reason: text(),
            Rejected: optional(
              flag('Every eligible node would reject its tasks, so the API refuses to apply the plan.'),
            ),
          }),
        ),
        Volumes: Type.Optional(
          list(named('PredictedVolume', { Name: text(), NodeID: text() }), "Where the stack's volumes would be."),
        ),
      },
      'Whether the tasks find nodes. Only a dry run that has changes predicts it.',
    ),
  ),
  Data: Type.Optional(list(text(), 'Where the data of the changed services is, and whether it is backed up.')),
  DataMoves: Type.Optional(
    list(
      named('DataMove', { Service: text(), From: text('A hostname.'), To: text('A hostname.') }),
      'Present if the request has `Protection`. The deployment starts with these moves, so that it protects the data as one group.',
    ),
  ),
  Placement: Type.Optional(list(text(), 'The services that are kept on one node, and why.')),
  RepeatedNotes: Type.Optional(
    list(
      text(),
      'The entries of `Data`, `Placement` and `Warnings` that the plan of the running revision had too. A repeated `Check` is listed as `NAME: CHECK`.',
    ),
  ),
  Omissions: Type.Optional(list(omissionSchema, 'What the stack has, and the request lacks.')),
  DataWarnings: list(text(), 'The data that services will no longer see. A client should ask for confirmation.'),
  ...warningProperties,
});
export type Plan = Type.Static<typeof planSchema>;

/** How long a request for the next step of a deployment waits. The client then asks again, which detects a dead manager. */
export const MAX_DEPLOYMENT_WAIT_MS = 10_000;

const planQuery = {
  'dry-run': flag('With `true`, nothing is written, and the plan also predicts whether the tasks fit.'),
  plan: text('The `Fingerprint` of a dry run. The request fails with status 409 if its plan is no longer the same.'),
  'show-values': flag('With `true`, the plan has the values of variables and of driver options.'),
};

const authorsSchema = Type.Record(Type.String(), list(text()));

const templateSchema = Type.Record(Type.String(), text(), {
  description:
    'A value with references, which clients resolve at each deployment. The empty key has its text. The key `/NAME` has the text for `$NAME` unless that variable is stored.',
});

const deployedCheckoutSchema = named('DeployedCheckout', {
  Revision: integer(
    'The running revision, the latest one if none has succeeded, or 0 for a new stack. A preview gets that of its stack.',
  ),
  Record: optional(checkoutRecordSchema),
  Source: optional(revisionSourceSchema),
  Variables: Type.Object(
    {
      Generation: integer('Increases with every change.'),
      Values: Type.Record(Type.String(), text()),
      Templates: Type.Optional(Type.Record(Type.String(), templateSchema)),
    },
    { description: 'The variables that are stored for the next deployment.' },
  ),
  RemovedVariables: Type.Optional(list(text(), 'The stored variables that have been removed since that revision.')),
  OtherAuthors: Type.Optional(
    Type.Object(
      { Variables: authorsSchema, ReplacedLines: authorsSchema, Files: authorsSchema, Directories: authorsSchema },
      {
        description:
          'The users who have supplied or removed each stored variable, changed or removed each line of the deployed .env, and supplied each file of variables and mounted directory, except for the caller and administrators.',
      },
    ),
  ),
  Payloads: list(
    Type.Object({ Kind: oneOf('secret', 'config'), Name: text(), UID: integer(), GID: integer(), Mode: integer() }),
    "The stack's own secrets and configs, with the attributes of their first mount.",
  ),
  PreviewDomain: Type.Optional(text('For a preview, the domain that contains its host names, if one is set.')),
  HostPaths: Type.Optional(list(text(), 'The host paths that the stack mounts or has data in.')),
  Directories: list(
    Type.Object({
      Path: text(),
      Volume: text(),
      Kind: oneOf('data', 'content'),
      Image: optional(text()),
      Entries: list(projectEntrySchema),
      Layers: list(text(), 'The digests of the layers of the image.'),
      Error: optional(text('Why the image cannot be read. The lists are then empty.')),
    }),
  ),
});
export type DeployedCheckout = Type.Static<typeof deployedCheckoutSchema>;

const variableSchema = named(
  'StackVariable',
  {
    Name: text(),
    Sources: list(
      oneOf('stored', 'copy', 'kept'),
      'The sources that have a value. The first one wins. A `copy` is a stored variable that version 0.5 took from `.env`, and `kept` is the deployed `.env`.',
    ),
    State: Type.Optional(oneOf('changed', 'removed', 'deployed', 'unused')),
    WasRolledBack: Type.Optional(flag('The change was deployed, and then rolled back.')),
    OverriddenIn: Type.Optional(list(text(), 'The services in which an update outside a deployment has changed it.')),
    UpdatedAt: Type.Optional(time()),
  },
  'The states `changed` and `removed` await a deployment. A variable that is only in the deployed `.env` has no state and no time.',
);
export type ListedVariable = Type.Static<typeof variableSchema>;

const variableUpdateSchema = Type.Object(
  {
    Variables: list(
      Type.Object(
        {
          Name: text(),
          Value: Type.Union([text(), Type.Null()], { description: 'a string, or null to remove the variable' }),
          Template: Type.Optional(templateSchema),
        },
        { additionalProperties: false },
      ),
    ),
    KeepExisting: optional(
      flag('With `true`, variables that have a value keep it, even if only the running release has it.'),
    ),
    RotatedSecretsOf: optional(
      text('Another stack that you operate, whose rotated secrets are copied. This one must never have been deployed.'),
    ),
  },
  { title: 'VariableUpdate', additionalProperties: false },
);

const variableUpdateResultSchema = named('VariableUpdateResult', {
  Changed: list(text()),
  Imported: list(text(), 'It is always empty.'),
  CopiedSecrets: optional(list(text())),
  ...warningProperties,
});

const trashedStackSchema = named('TrashedStack', {
  Name: text(),
  RemovedAt: time('It identifies the removal among those of its stack.'),
  ExpiresAt: time('About when it is deleted from the trash.'),
  Volumes: list(text(), 'The volumes that were removed with it.'),
});
export type TrashedStackInfo = Type.Static<typeof trashedStackSchema>;

const stackRestoreRequestSchema = Type.Object(
  {
    RemovedAt: text('the time of the removal, as the list of the trash has it'),
    AllowEmptyVolumes: optional(flag('With `true`, the stack starts even if the trash has no copy of a volume.')),
    DryRun: optional(flag('With `true`, nothing changes.')),
  },
  { title: 'StackRestoreRequest', additionalProperties: false },
);

const stackRestorePlanSchema = named('StackRestorePlan', {
  HasVariables: flag('Whether stored variables are put back.'),
  Revision: optional(integer('The revision that starts once the volumes have been restored.')),
  Deployment: optional(integer('The number of the new revision that does both. A dry run has none.')),
  Operation: optional(integer('The operation that restores the volumes, if no revision can start.')),
  Obstacle: optional(text('Why `Revision` cannot start.')),
  Volumes: list(
    Type.Object({ Name: text(), NodeID: text(), Hostname: text(), Snapshot: text('The ID of its copy on that node.') }),
    'The volumes that are restored.',
  ),
  ...warningProperties,
});
export type StackRestorePlan = Type.Static<typeof stackRestorePlanSchema>;

export const stackOperations = {
  'GET /trashed-stacks': {
    id: 'listTrashedStacks',
    summary: 'List the removals of stacks that can still be undone, oldest first',
    permission: ['stack', 'list'],
    response: list(trashedStackSchema),
  },
  'POST /stacks/{name}/restore': {
    id: 'restoreStack',
    summary: 'Bring a removed stack back with its variables, secrets, configs and data, and start its last revision',
    permission: ['stack', 'update'],
    request: stackRestoreRequestSchema,
    response: stackRestorePlanSchema,
  },
  'GET /stacks': {
    id: 'listStacks',
    summary: 'List the stacks',
    permission: ['stack', 'list'],
    response: list(stackSummarySchema),
  },
  'GET /stacks/{name}': {
    id: 'getStack',
    summary: 'Get the history of a stack, and where its volumes are',
    permission: ['stack', 'read'],
    response: stackInfoSchema,
  },
  'GET /stacks/{name}/revisions/{number}': {
    id: 'getRevision',
    summary: 'Get the specs of a revision',
    permission: ['stack', 'read'],
    response: revisionSchema,
  },
  'GET /stacks/{name}/revisions/{number}/changes': {
    id: 'getRevisionChanges',
    summary: 'Get what a revision changed, field by field. Only operators of the stack receive the hidden values',
    permission: ['stack', 'read'],
    query: { 'show-values': planQuery['show-values'] },
    response: revisionChangesSchema,
  },
  'GET /stacks/{name}/checkout': {
    id: 'getDeployedCheckout',
    summary: 'Get the variables and the list of files that were deployed. This is only for operators of the stack',
    permission: ['stack', 'export'],
    response: deployedCheckoutSchema,
  },
  'GET /stacks/{name}/variables': {
    id: 'listVariables',
    summary: 'List the stored variables of a stack, without their values',
    permission: ['stack', 'read'],
    query: { kept: flag('With `true`, the list also has the variables of the deployed `.env`.') },
    response: list(variableSchema),
  },
  'POST /stacks/{name}/variables': {
    id: 'updateVariables',
    summary: 'Set or remove variables for the next deployment. The stack need not exist yet',
    permission: ['stack', 'update'],
    request: variableUpdateSchema,
    response: variableUpdateResultSchema,
  },
  'POST /stacks/{name}/previews': {
    id: 'updatePreviews',
    summary: 'Enable or disable the previews of a stack. This is only for administrators',
    permission: ['stack', 'update'],
    request: previewUpdateSchema,
    response: previewSettingsSchema,
  },
  'GET /stacks/{name}/deployment': {
    id: 'getDeployment',
    summary: 'Get the progress or the result of a deployment',
    permission: ['stack', 'read'],
    deadline: 'unbounded',
    query: {
      revision: integer('The default is the newest revision.'),
      after: integer(
        `The \`Index\` of an earlier response. The request then waits up to ${MAX_DEPLOYMENT_WAIT_MS / 1_000} seconds for a change.`,
      ),
    },
    response: deploymentStatusSchema,
  },
  'POST /stacks/{name}/deploy': {
    id: 'deployStack',
    summary: 'Start the deployment of a new revision',
    permission: ['stack', 'update'],
    // A registry may take longer than the deadline of other requests, so the lookups have their own.
    deadline: 'unbounded',
    query: {
      ...planQuery,
      'enable-ingress': flag('With `true`, the ingress is enabled first. This is only for administrators.'),
      'check-only': flag(
        'With `true`, a dry run only validates and authorizes the request. It neither resolves tags nor predicts whether the tasks fit.',
      ),
    },
    request: stackRequestSchema,
    response: planSchema,
  },
  'POST /stacks/{name}/rollback': {
    id: 'rollBackStack',
    summary: 'Start the deployment of a copy of an earlier revision, without running its jobs',
    permission: ['stack', 'update'],
    query: planQuery,
    request: rollbackRequestSchema,
    response: planSchema,
  },
  'POST /stacks/{name}/cancel': {
    id: 'cancelDeployment',
    summary: 'Make the deployment in progress fail and roll back, or stop its rollback',
    permission: ['stack', 'update'],
    response: deploymentStatusSchema,
  },
  'DELETE /stacks/{name}': {
    id: 'removeStack',
    summary: 'Start the removal of a stack. By default, its volumes stay, unless it is a preview',
    permission: ['stack', 'delete'],
    query: {
      ...planQuery,
      volumes: flag(
        'With `true`, the volumes go to the trash, with the variables. This requires the privilege `containers`.',
      ),
      'forget-volumes': flag('With `true`, the cluster forgets on which nodes the volumes are.'),
    },
    response: planSchema,
  },
} as const satisfies Operations;
