/** The requests and responses for volumes, their backups, restores and moves. */
import * as Type from 'typebox';
import { copyStates, MAX_OPERATION_VOLUMES, OPERATION_PHASES, SNAPSHOT_REASONS } from '../model/index.ts';
import { binary, emptySchema, flag, integer, list, text, time } from './fields.ts';
import type { Operations } from './operation.ts';
import { standbyStatusSchema } from './protection.ts';
import { remediesSchema } from './remedies.ts';
import { warningProperties } from './warnings.ts';

const MAX_SECRET_CHARACTERS = 16_384;
const MAX_FILE_CHARACTERS = 50_000;
const MAX_KEPT_SNAPSHOTS = 10_000;

const choice = <const T extends string>(values: readonly T[], description: string) =>
  Type.Unsafe<T>({ type: 'string', enum: [...values], description });
export const strict = (title: string, fields: string) => ({
  title,
  additionalProperties: false,
  description: `an object with only ${fields}`,
});
/** These values become environment variables of restic. */
const secret = Type.String({
  pattern: '^[^\\u0000]+$',
  maxLength: MAX_SECRET_CHARACTERS,
  description: 'a text that is not empty',
});
const file = Type.String({ minLength: 1, maxLength: MAX_FILE_CHARACTERS, description: 'the text of a small file' });
const count = (minimum: number) =>
  Type.Integer({
    minimum,
    maximum: MAX_KEPT_SNAPSHOTS,
    description: `a number from ${minimum} to ${MAX_KEPT_SNAPSHOTS}`,
  });
const retention = {
  Last: count(1),
  Hourly: count(0),
  Daily: count(0),
  Weekly: count(0),
  Monthly: count(0),
  Yearly: count(0),
};
const snapshotKind = choice(
  ['files', 'dump', 'cluster'],
  "A volume's archive, a command's output, or the cluster state.",
);

export const repositoryRequestSchema = Type.Object(
  {
    Location: Type.String({ maxLength: 1_024, description: 'the location of a restic repository' }),
    Password: Type.Optional(secret),
    S3: Type.Optional(
      Type.Object(
        { AccessKeyID: secret, SecretAccessKey: secret, Region: Type.Optional(secret), CACert: Type.Optional(file) },
        strict('S3Credentials', 'AccessKeyID, SecretAccessKey, Region and CACert'),
      ),
    ),
    Sftp: Type.Optional(
      Type.Object({ PrivateKey: file, KnownHosts: file }, strict('SftpCredentials', 'PrivateKey and KnownHosts')),
    ),
    Rest: Type.Optional(
      Type.Object(
        {
          Login: Type.Optional(
            Type.Object({ User: secret, Password: secret }, strict('RestLogin', 'User and Password')),
          ),
          CACert: Type.Optional(file),
        },
        strict('RestCredentials', 'Login and CACert'),
      ),
    ),
    Retention: Type.Optional(
      Type.Partial(
        Type.Object(retention),
        strict('RetentionUpdate', 'Last, Hourly, Daily, Weekly, Monthly and Yearly'),
      ),
    ),
    ClusterSchedule: Type.Optional(text('a cron expression, or an empty text for none')),
  },
  strict('BackupRepositoryRequest', 'Location, Password, S3, Sftp, Rest, Retention and ClusterSchedule'),
);
export type RepositoryRequest = Type.Static<typeof repositoryRequestSchema>;

const repositorySchema = Type.Object(
  {
    Location: Type.String(),
    Retention: Type.Object(retention, { description: 'How many snapshots of each volume and node are kept.' }),
    ClusterSchedule: Type.Optional(Type.String()),
    MaintainedAt: Type.Optional(time('When the leader last tried to expire snapshots and to check the repository.')),
    MaintenanceError: Type.Optional(Type.String()),
    UnprunedSnapshots: Type.Optional(integer('The expired snapshots that an append-only repository has kept.')),
    MissingBackups: Type.Optional(
      Type.Array(Type.String(), { description: 'The backups whose last snapshot the last check did not find.' }),
    ),
    PendingVerification: Type.Optional(text('The ID of a verification that has not ended.')),
    ServedVerification: Type.Optional(text('The ID of the verification, if the last check was one.')),
    Damage: Type.Optional(
      Type.Object({
        Reason: Type.String(),
        Snapshots: Type.Array(
          Type.Object({ ID: Type.String(), Time: time('When its backup started.'), Path: Type.String() }),
          { description: 'The snapshots that cannot be read. Only a verification looks for them.' },
        ),
      }),
    ),
    IsNew: Type.Optional(Type.Boolean({ description: 'Whether this request has created the repository.' })),
    HasNewPassword: Type.Optional(Type.Boolean({ description: 'Whether this request has changed its password.' })),
  },
  { title: 'BackupRepository' },
);
export type RepositoryInfo = Type.Static<typeof repositorySchema>;

const verificationRequestSchema = Type.Object(
  {
    Repair: Type.Optional(
      Type.Object(
        {
          Snapshots: Type.Array(Type.String({ pattern: '^[0-9a-f]{64}$', description: 'the ID of a snapshot' }), {
            maxItems: 500,
            description: 'up to 500 snapshots to delete if they cannot be read',
          }),
        },
        strict('RepairRequest', 'Snapshots'),
      ),
    ),
  },
  strict('VerificationRequest', 'Repair'),
);

const backupRequestSchema = Type.Object(
  {
    CopiesFiles: Type.Optional(Type.Boolean({ description: 'true to ignore the label ruche.backup.command' })),
    WithDump: Type.Optional(
      Type.Boolean({
        description: 'true to save a dump, also without the label ruche.backup.dump or at zero replicas',
      }),
    ),
    AcceptsSize: Type.Optional(
      Type.Boolean({ description: 'true to accept that the last backup was smaller than expected' }),
    ),
  },
  strict('VolumeBackupRequest', 'CopiesFiles, WithDump and AcceptsSize'),
);

const backupStatusSchema = Type.Object(
  {
    ServiceID: Type.Optional(text('It is absent for the backups of the cluster state.')),
    Name: Type.String(),
    Stack: Type.Optional(Type.String()),
    Schedule: Type.Optional(text('A cron expression, or the interval of a continuous backup.')),
    SavedWith: Type.Optional(
      Type.Array(text('Another service whose volumes each backup saves as of the same instant.')),
    ),
    State: choice(
      ['none', 'complete', 'failed', 'overdue', 'no-repository'],
      'The result of the last attempt, or why the next one is missing.',
    ),
    Problem: Type.Optional(Type.String()),
    Warnings: Type.Optional(Type.Array(text('Why the last backup may be incomplete or unreadable.'))),
    SucceededAt: Type.Optional(time('When the last complete backup started.')),
    SavedUntil: Type.Optional(time('The repository has every write from before this time.')),
    NextAt: Type.Optional(time('When the next scheduled attempt or retry starts.')),
    PendingRequest: Type.Optional(text('The ID of a requested backup that has not ended.')),
    ServedRequest: Type.Optional(text('The ID of the last requested backup that has ended.')),
    ProgressBytes: Type.Optional(Type.Integer()),
    Snapshots: Type.Array(
      Type.Object({
        ID: Type.String(),
        Kind: snapshotKind,
        NodeID: Type.String(),
        Hostname: Type.String(),
        Volumes: Type.Array(Type.String()),
        SizeBytes: Type.Integer(),
        Time: time('When its backup started.'),
      }),
      { description: 'The newest snapshot of each replica or volume.' },
    ),
  },
  { title: 'BackupStatus' },
);
export type BackupStatus = Type.Static<typeof backupStatusSchema>;

const snapshotsSchema = Type.Array(
  Type.Object(
    {
      ID: Type.String(),
      Time: time('When its backup started, or the command of a dump. The archives of one backup have the same time.'),
      FilesTime: Type.Optional(time('For a dump, the time of the archives that the same backup has saved.')),
      Kind: choice(
        ['files', 'dump', 'cluster', 'image'],
        "A volume's archive, a command's output, the cluster state or an image.",
      ),
      Image: Type.Optional(text('The ID of the image.')),
      NeededImages: Type.Optional(
        Type.Array(text('The first digits of the ID of an image that the cluster state needs.')),
      ),
      ClusterID: Type.String(),
      NodeID: Type.String(),
      Hostname: Type.String(),
      Stack: Type.Optional(Type.String()),
      Service: Type.Optional(Type.String()),
      ServiceID: Type.Optional(Type.String()),
      SharedWith: Type.Optional(Type.Array(text('The name of another service whose backup the archive belongs to.'))),
      Slot: Type.Optional(Type.Integer()),
      Volume: Type.Optional(Type.String()),
      VolumeIDs: Type.Optional(Type.Array(text('The ID of a volume whose data it has.'))),
      NetworkVolumes: Type.Optional(Type.Array(text('The name of a network volume that the dumped service wrote to.'))),
      Hostnames: Type.Optional(
        list(
          Type.Object({ Replica: text(), Hostname: text(), Repository: text('The image without its tag.') }),
          'The hostnames of the replicas that have written the files.',
        ),
      ),
      IsAfterReset: Type.Optional(Type.Boolean()),
      Path: text("The snapshot's only file."),
      SizeBytes: Type.Integer(),
      Problem: Type.Optional(text('Why it cannot be restored: its tags are damaged, or are from a newer version.')),
      Chain: Type.Optional(
        Type.Object(
          { Revision: Type.Optional(Type.Integer({ description: 'The newest revision that its stack had.' })) },
          { description: 'It is set for a state of a continuous backup. SizeBytes is then an upper bound.' },
        ),
      ),
      Local: Type.Optional(
        Type.Object(
          {
            Reason: choice(SNAPSHOT_REASONS, 'Why it was taken.'),
            UnchangedUntil: time('When the volume was last known to have the same data.'),
            ExpiresAt: time('When its retention ends, or about when it is deleted from the trash.'),
            Generation: Type.Optional(Type.Integer({ description: 'The generation of the volume that it has.' })),
            IsStandbyCopy: Type.Optional(flag('Whether its node has received it as a standby.')),
            IsOutsidePool: Type.Optional(flag('Whether it is a removed volume that had no snapshots.')),
            IsUnverified: Type.Optional(flag('Whether the cluster has no record that its node got this data.')),
            TrashedAt: Type.Optional(time('When it was moved to the trash.')),
          },
          {
            description: 'It is set if the snapshot is on its node instead of in the repository. SizeBytes is then 0.',
          },
        ),
      ),
    },
    { title: 'BackupSnapshot' },
  ),
);

const localSnapshotsSchema = Type.Object(
  {
    Snapshots: snapshotsSchema,
    Unverified: Type.Optional(
      list(
        snapshotsSchema.items,
        'The copies that nodes report without a record that they got this data. A worker can forge those.',
      ),
    ),
    Missing: list(
      Type.Object({ NodeID: text(), Hostname: text(), Reason: text() }),
      'The nodes whose snapshots could not be listed.',
    ),
  },
  { title: 'LocalSnapshots' },
);

const snapshotRequestSchema = Type.Object(
  { Name: Type.String({ minLength: 1, maxLength: 255, description: 'the name of a volume, a service or a stack' }) },
  strict('SnapshotRequest', 'Name'),
);

const restoreRequestSchema = Type.Object(
  {
    Snapshots: Type.Array(Type.String({ maxLength: 64, description: 'the ID of a snapshot, or a prefix of it' }), {
      minItems: 1,
      maxItems: MAX_OPERATION_VOLUMES,
      description: `1 to ${MAX_OPERATION_VOLUMES} snapshots of one replica`,
    }),
    Node: Type.Optional(Type.String({ maxLength: 255, description: 'the name or ID of a node' })),
    Name: Type.Optional(Type.String({ maxLength: 255, description: 'another name for the volume' })),
    Stack: Type.Optional(
      Type.String({
        pattern: '^[a-zA-Z0-9][a-zA-Z0-9_-]{0,62}$',
        description: 'the name of another stack for the volumes',
      }),
    ),
    Volumes: Type.Optional(
      Type.Array(Type.String({ maxLength: 255, description: 'the name of a volume' }), {
        maxItems: MAX_OPERATION_VOLUMES,
        description: 'the volumes that a dump replaces, if its replica has several',
      }),
    ),
    AcceptsDataLoss: Type.Optional(
      Type.Boolean({
        description: 'true to load a dump although the volume that its service has left may have later writes',
      }),
    ),
    Confirmed: Type.Optional(Type.Boolean({ description: 'true to allow replacing data and stopping tasks' })),
    DryRun: Type.Optional(Type.Boolean({ description: 'true to get only the plan' })),
  },
  strict('RestoreRequest', 'Snapshots, Node, Name, Stack, Volumes, AcceptsDataLoss, Confirmed and DryRun'),
);
export type RestoreRequest = Type.Static<typeof restoreRequestSchema>;

export const restorePlanSchema = Type.Object(
  {
    ID: Type.Optional(text('The ID of the restore. It is absent in a dry run.')),
    NodeID: Type.String(),
    Hostname: Type.String(),
    Volumes: Type.Array(Type.Object({ Name: Type.String(), Snapshot: Type.String(), Exists: Type.Boolean() })),
    Services: Type.Array(Type.String(), { description: 'The services that use the volumes, now or afterward.' }),
    Loader: Type.Optional(text('The replica that loads a dump. All of Services are stopped meanwhile.')),
    Restarted: Type.Array(Type.String(), { description: 'The replicas that restart on the node.' }),
    Moved: Type.Array(Type.String(), { description: 'The replicas that come from another node.' }),
    ...warningProperties,
    NeedsConfirmation: Type.Boolean(),
  },
  { title: 'RestorePlan' },
);
export type RestorePlanInfo = Type.Static<typeof restorePlanSchema>;

const operationSchema = Type.Object(
  {
    ID: Type.String(),
    CreatedAt: time('When the operation started.'),
    Kind: choice(
      ['node', 'standby', 'snapshot', 'local-snapshot', 'dump', 'upload', 'conversion', 'upgrade'],
      'Where the data comes from.',
    ),
    Source: text('The hostname of the node, the short IDs of the snapshots, or "upload".'),
    Target: text('The hostname of the node that gets the data.'),
    Replica: Type.Optional(text('The replica that the request for a move named, or one that a failover starts.')),
    Stack: Type.Optional(Type.String()),
    Volumes: Type.Array(Type.String()),
    Phase: choice(OPERATION_PHASES, 'The tasks run during staging, and no data changes before swapping.'),
    Message: Type.Optional(
      text(
        'Why a task is not ready in the phase starting, or that the node of a complete restore is down. Lists omit it.',
      ),
    ),
    Error: Type.Optional(text('Why the operation has failed, or why its phase is being repeated.')),
    ProgressBytes: integer('What the phase has transferred. A move can exceed TotalBytes, because files change.'),
    TotalBytes: integer('It is 0 until it is known. A snapshot counts twice, because it is also verified.'),
    OldCopies: list(
      Type.Object({
        Name: text(),
        Hostname: text(),
        IsTrashed: Type.Optional(
          flag('Whether the node moves it to its trash. Otherwise, it stays until a user removes it.'),
        ),
      }),
      'The volumes that have the previous data.',
    ),
    WritesMissingSince: Type.Optional(time('A failover has given up the writes after this time.')),
    UndoSnapshots: Type.Optional(list(text(), 'The IDs of the copies whose restore undoes a complete operation.')),
    UndoCommand: Type.Optional(text('The command that undoes a complete operation.')),
    StoppedMs: Type.Optional(integer('The time from the request to stop the tasks until all of them ran again.')),
  },
  { title: 'VolumeOperation' },
);
export type VolumeOperationInfo = Type.Static<typeof operationSchema>;

const clusterVolumesSchema = Type.Object(
  {
    Volumes: Type.Array(
      Type.Object({
        Name: Type.String(),
        Driver: Type.String(),
        NodeID: Type.String(),
        Hostname: Type.String(),
        Stack: Type.Optional(Type.String()),
        IsShared: Type.Optional(Type.Boolean({ description: 'It is a network volume or the volume of a plugin.' })),
        IsSuperseded: Type.Optional(Type.Boolean({ description: 'It is what a move or a restore has left behind.' })),
        SizeBytes: Type.Optional(Type.Integer()),
        Services: Type.Array(Type.String()),
        Standby: Type.Optional(standbyStatusSchema),
        FormerStandby: Type.Optional(text('The node that keeps the last copy of a volume that no service uses.')),
        LastBackup: Type.Optional(Type.Object({ Time: time('When it started.'), Kind: snapshotKind })),
      }),
    ),
    Missing: Type.Array(Type.Object({ Hostname: Type.String(), Reason: Type.String() }), {
      description: 'The nodes whose volumes could not be listed.',
    }),
  },
  { title: 'ClusterVolumes' },
);
export type ClusterVolumes = Type.Static<typeof clusterVolumesSchema>;

const branchSchema = Type.Object({
  Generation: integer('The generation that it has started.'),
  At: time('When it replaced the data.'),
  From: Type.Optional(
    Type.Object(
      { Time: time(), Generation: Type.Optional(integer()) },
      { description: 'The earlier state that it has returned to. It is absent for data from elsewhere.' },
    ),
  ),
  IsUpgrade: Type.Optional(
    Type.Literal(true, { description: 'The upgrade of a database has rewritten the data, and kept all writes.' }),
  ),
});

const volumeCopySchema = Type.Object(
  {
    NodeID: Type.String(),
    State: Type.Enum(copyStates),
    Generation: Type.Integer({ description: 'The highest generation that the copy can have.' }),
    Until: Type.Optional(time('When the node stopped being the primary or the standby.')),
  },
  { title: 'VolumeCopy' },
);

const volumeRecordsSchema = Type.Array(
  Type.Object(
    {
      ID: text('It stays the same when the data is moved or restored.'),
      Name: text('The name of the volume, or a host path.'),
      NodeID: Type.String(),
      Hostname: Type.String(),
      Stack: Type.Optional(Type.String()),
      CreatedAt: time('When the cluster first recorded the data.'),
      Generation: Type.Integer({ description: 'Each move or restore raises it.' }),
      Branches: Type.Optional(list(branchSchema, 'The last restores, imports and failovers, oldest first.')),
      Replaces: Type.Optional(text('The ID of the record whose data a reset has given up for this one.')),
      ReplacedBranches: Type.Optional(
        list(branchSchema, 'The branches of that record, for as long as they are known.'),
      ),
      IsRequired: Type.Boolean({ description: 'Whether tasks wait for this data, and a prune spares it.' }),
      Replicas: Type.Array(text('A replica that writes to it, such as db.1.')),
      IsReplicated: Type.Optional(flag('Whether its service keeps the same data in each replica.')),
      StandbyID: Type.Optional(text('The ID of the node that is its standby.')),
      Copies: Type.Optional(list(volumeCopySchema, 'What other nodes have of the data.')),
      CanRebuild: Type.Optional(
        Type.Boolean({ description: 'Whether a ready replica on another node has the same data.' }),
      ),
      LastBackup: Type.Optional(Type.Object({ Time: time('When it started.'), Kind: snapshotKind })),
      Problem: Type.Optional(Type.String()),
    },
    { title: 'VolumeRecord' },
  ),
);
export type VolumeRecordInfo = Type.Static<typeof volumeRecordsSchema>[number];

const discardFields = {
  Name: Type.String({ minLength: 1, maxLength: 4_096, description: 'the name of a volume, or a host path' }),
  Node: Type.Optional(text('the node that has or had the data')),
  Plan: Type.Optional(text('the fingerprint of the plan to carry out; without it, nothing changes')),
};
const volumeRemovalRequestSchema = Type.Object(
  { ...discardFields, Purge: Type.Optional(flag('whether to delete what the trash has of the volume')) },
  strict('VolumeRemovalRequest', 'Name, Node, Purge and Plan'),
);
export type VolumeRemovalRequest = Type.Static<typeof volumeRemovalRequestSchema>;
const volumeResetRequestSchema = Type.Object(
  { ...discardFields, To: Type.Optional(text('the node on which the tasks continue')) },
  strict('VolumeResetRequest', 'Name, Node, To and Plan'),
);
export type VolumeResetRequest = Type.Static<typeof volumeResetRequestSchema>;

const discardPlanSchema = Type.Object(
  { Steps: Type.Array(text('What happens, as a sentence.')), Remedies: remediesSchema, Fingerprint: Type.String() },
  { title: 'DiscardPlan' },
);
export type DiscardPlan = Type.Static<typeof discardPlanSchema>;

const transferPlanSchema = Type.Object(
  {
    NodeID: Type.String(),
    Hostname: Type.String(),
    Steps: Type.Array(text('What happens, as a sentence.')),
    NeedsConfirmation: Type.Boolean({ description: 'Whether it replaces data or interrupts tasks.' }),
  },
  { title: 'TransferPlan' },
);
export type TransferPlan = Type.Static<typeof transferPlanSchema>;

const dataReplicasSchema = Type.Array(
  Type.Object(
    {
      Name: text('The name of the replica, such as db.1.'),
      ServiceID: Type.String(),
      Slot: Type.Integer(),
      Volumes: Type.Array(Type.String()),
    },
    { title: 'DataReplica' },
  ),
);
export type DataReplica = Type.Static<typeof dataReplicasSchema>[number];

const moveRequestSchema = Type.Object(
  {
    Service: Type.String({ maxLength: 255, description: 'the name or ID of a service' }),
    Slot: Type.Optional(Type.Integer({ minimum: 0, description: 'the number of a replica' })),
    Node: Type.String({ maxLength: 255, description: 'the name or ID of the target node' }),
    AcceptsDataLoss: Type.Optional(
      Type.Boolean({ description: 'true to use the copy on the target, which is the standby of a lost node' }),
    ),
    Confirmed: Type.Optional(Type.Boolean({ description: 'true to accept a plan that needs confirmation' })),
    DryRun: Type.Optional(Type.Boolean({ description: 'true to get only the plan' })),
  },
  strict('MoveRequest', 'Service, Slot, Node, AcceptsDataLoss, Confirmed and DryRun'),
);
export type MoveRequest = Type.Static<typeof moveRequestSchema>;

const movePlanSchema = Type.Object(
  {
    ID: Type.Optional(text('The ID of the move. It is absent in a dry run.')),
    Source: text('The hostname of the node that has the data.'),
    Target: Type.String(),
    Volumes: Type.Array(
      Type.Object({ Name: Type.String(), Exists: Type.Boolean({ description: 'Whether the target has that name.' }) }),
    ),
    WritesMissingSince: Type.Optional(
      time("With AcceptsDataLoss, the standby's copy lacks the writes after this time."),
    ),
    Replicas: Type.Array(Type.String(), { description: 'The replicas that move.' }),
    Services: Type.Array(Type.String()),
    ...warningProperties,
    NeedsConfirmation: Type.Boolean(),
  },
  { title: 'MovePlan' },
);
export type MovePlanInfo = Type.Static<typeof movePlanSchema>;

/** Managers upgrade a tunnel with this request in order to run an operation on a node's volumes. */
export const volumeTransfer = { endpoint: 'POST /ruche/volume-transfer' } as const;

const volumeName = { name: text('The name of the volume.') };
const exportQuery = { node: text('The node, if several have a volume of that name.') };
const importQuery = {
  node: text('The node. The default is the one that has the volume.'),
  stack: text('The stack that owns a new volume.'),
};

export const volumeOperations = {
  'GET /backups': {
    id: 'listBackups',
    summary: 'List the services that have backups, with the result of the last one',
    permission: ['backupRecord', 'list'],
    response: list(backupStatusSchema),
  },
  'POST /backups': {
    id: 'startFullBackup',
    summary:
      'Ask the leader to back up each service with data or backup settings, and then the cluster state. The response has one member of each group.',
    permission: ['backupRepository', 'update'],
    response: Type.Array(backupStatusSchema),
  },
  'POST /backups/state': {
    id: 'startStateBackup',
    summary:
      'Ask the leader to back up the cluster state and the images without a registry. GET /backups has the result.',
    permission: ['backupRepository', 'update'],
    response: backupStatusSchema,
  },
  'GET /services/{id}/backup': {
    id: 'getBackup',
    summary: "Get the state of a service's backups",
    permission: ['service', 'read'],
    response: backupStatusSchema,
  },
  'POST /services/{id}/backup': {
    id: 'startBackup',
    summary: 'Ask the leader to back up a service now. It has ended when ServedRequest is the ID in PendingRequest.',
    permission: ['service', 'update'],
    request: backupRequestSchema,
    response: backupStatusSchema,
  },
  'POST /services/{id}/backup/cancel': {
    id: 'cancelBackup',
    summary: 'Cancel a requested backup',
    permission: ['service', 'update'],
    response: backupStatusSchema,
  },
  'GET /volume-export/plan': {
    id: 'planVolumeExport',
    summary: 'Get the plan for the export of a volume',
    permission: ['volumeRecord', 'read'],
    deadline: 'unbounded',
    requiredQuery: volumeName,
    query: exportQuery,
    response: transferPlanSchema,
  },
  'POST /volume-export': {
    id: 'exportVolume',
    summary: 'Get a tar archive of a volume. A failure closes the connection before the response is complete.',
    permission: ['volumeRecord', 'export'],
    deadline: 'unbounded',
    requiredQuery: volumeName,
    query: { ...exportQuery, confirmed: flag('Accepts a plan that needs confirmation.') },
    response: binary,
    contentType: 'application/x-tar',
  },
  'GET /volume-operations/import/plan': {
    id: 'planVolumeImport',
    summary: 'Get the plan for an import into a volume',
    permission: ['volumeRecord', 'read'],
    deadline: 'unbounded',
    requiredQuery: volumeName,
    query: importQuery,
    response: transferPlanSchema,
  },
  'PUT /volume-operations/import': {
    id: 'importVolume',
    summary: 'Upload an uncompressed tar archive, and start the restore that replaces the data of a volume with it',
    permission: ['volumeRecord', 'create'],
    deadline: 'unbounded',
    requiredQuery: volumeName,
    query: {
      ...importQuery,
      confirmed: flag('Accepts a plan that needs confirmation.'),
      size: integer('The approximate size of the files in bytes, so that a node without enough space fails early.'),
    },
    upload: 'application/octet-stream',
    response: operationSchema,
  },
  'GET /volumes': {
    id: 'listClusterVolumes',
    summary: 'List the volumes of all nodes, with their services and their last backup',
    // With the resource `volume`, the parameter `node` would forward the request past the filter of its handler.
    permission: ['volumeRecord', 'list'],
    deadline: 'unbounded',
    query: { sizes: flag('Also measures the plain local volumes, which visits every file.') },
    response: clusterVolumesSchema,
  },
  'GET /nodes/{id}/data-replicas': {
    id: 'listDataReplicas',
    summary: 'List the replicas whose data is in the local volumes of a node',
    permission: ['volumeRecord', 'list'],
    response: dataReplicasSchema,
  },
  'GET /volume-operations': {
    id: 'listVolumeOperations',
    summary: 'List the moves, restores and imports that are in progress or have ended within a day, oldest first',
    permission: ['volumeOperation', 'list'],
    response: list(operationSchema),
  },
  'POST /volume-operations/move': {
    id: 'startMove',
    summary: 'Move the volumes of a replica to another node with all tasks that use them, or get the plan for that',
    permission: ['volumeOperation', 'create'],
    deadline: 'unbounded',
    request: moveRequestSchema,
    response: movePlanSchema,
  },
  'GET /volume-operations/{id}': {
    id: 'getVolumeOperation',
    summary: 'Get the progress or the result of a move, a restore or an import',
    permission: ['volumeOperation', 'read'],
    response: operationSchema,
  },
  'POST /volume-operations/{id}/cancel': {
    id: 'cancelVolumeOperation',
    summary: 'Cancel an operation whose tasks are not starting with the new data yet',
    query: { force: flag('Also abandons a restore or an import whose node has not confirmed the swap.') },
    permission: ['volumeOperation', 'update'],
    response: operationSchema,
  },
  'GET /volume-records': {
    id: 'listVolumeRecords',
    summary: 'List the data that the cluster keeps track of, including that on unreachable nodes',
    permission: ['volumeRecord', 'list'],
    response: volumeRecordsSchema,
  },
  'POST /volume-records/remove': {
    id: 'removeVolume',
    summary:
      'Move a volume that no service uses to the trash, purge it from there, or get the plan for that. A host path is only forgotten',
    permission: ['volumeRecord', 'delete'],
    deadline: 'unbounded',
    request: volumeRemovalRequestSchema,
    response: discardPlanSchema,
  },
  'POST /volume-records/reset': {
    id: 'resetVolume',
    summary: 'Let the users of a volume continue without its recorded data, or get the plan for that',
    permission: ['volumeRecord', 'update'],
    deadline: 'unbounded',
    request: volumeResetRequestSchema,
    response: discardPlanSchema,
  },
  'GET /backup-repository': {
    id: 'getBackupRepository',
    summary: 'Get the settings of the backup repository, without its secrets',
    permission: ['backupRepository', 'read'],
    response: repositorySchema,
  },
  'POST /backup-repository': {
    id: 'setBackupRepository',
    summary:
      'Open or create a restic repository, and use it for all backups. With the same location, omitted settings are kept.',
    permission: ['backupRepository', 'update'],
    deadline: 'unbounded',
    request: repositoryRequestSchema,
    response: repositorySchema,
  },
  'DELETE /backup-repository': {
    id: 'removeBackupRepository',
    summary: 'Stop using the backup repository. Its snapshots remain.',
    permission: ['backupRepository', 'delete'],
    response: emptySchema,
  },
  'POST /backup-repository/verification': {
    id: 'startVerification',
    summary:
      'Ask the leader to read all data, optionally after a repair. It has ended when ServedVerification has its ID.',
    permission: ['backupRepository', 'update'],
    request: verificationRequestSchema,
    response: repositorySchema,
  },
  'DELETE /backup-repository/verification': {
    id: 'cancelVerification',
    summary: 'Cancel the verification of the backup repository',
    permission: ['backupRepository', 'update'],
    response: emptySchema,
  },
  'GET /snapshots': {
    id: 'listSnapshots',
    summary: 'List the snapshots in the backup repository, oldest first',
    permission: ['snapshot', 'list'],
    deadline: 'unbounded',
    response: snapshotsSchema,
  },
  'GET /local-snapshots': {
    id: 'listLocalSnapshots',
    summary:
      'List the snapshots that the nodes keep, oldest first. They are exported and restored like those in the repository.',
    permission: ['snapshot', 'list'],
    deadline: 'unbounded',
    response: localSnapshotsSchema,
  },
  'GET /snapshot-choice': {
    id: 'chooseSnapshots',
    summary: 'Choose the snapshots that show a stack, a service or a volume at a time, and that belong together',
    permission: ['snapshot', 'list'],
    deadline: 'unbounded',
    query: {
      stack: text('With `at`, chooses all data of this stack. If it has none, `name` applies.'),
      name: text('The full name of a volume or a service.'),
      at: text('An RFC 3339 time.'),
      target: text('Another stack that gets the data. A database with its own passwords there gets a dump.'),
      snapshot: Type.Array(text('the start of an ID, or `latest`'), { description: 'Applies without `at`.' }),
      use: choice(
        ['restore', 'load', 'export'],
        'With `load` and `export`, `latest` prefers a dump. Only `export` accepts a state that is over an hour too old.',
      ),
    },
    response: Type.Object(
      {
        Steps: Type.Array(snapshotsSchema, { description: 'The snapshots of each step are restored together.' }),
        IsStack: Type.Boolean(),
        Warnings: Type.Array(text('Data that is left out, or that does not show the same instant.')),
        Notes: Type.Array(text('A node or a repository that could not be searched.')),
      },
      { title: 'SnapshotChoice' },
    ),
  },
  'POST /local-snapshots': {
    id: 'createLocalSnapshots',
    summary: 'Take snapshots of a volume, a service or a stack. The result includes the other volumes of their groups.',
    permission: ['snapshot', 'create'],
    deadline: 'unbounded',
    request: snapshotRequestSchema,
    response: snapshotsSchema,
  },
  'POST /snapshots/{id}/export': {
    id: 'exportSnapshot',
    summary: 'Get the content of a snapshot. A failure closes the connection before the response is complete.',
    permission: ['snapshot', 'export'],
    deadline: 'unbounded',
    response: binary,
    contentType: 'application/octet-stream',
  },
  'POST /volume-operations/restore': {
    id: 'startRestore',
    summary: 'Restore the volumes of one replica, or get the plan for that',
    permission: ['volumeOperation', 'create'],
    deadline: 'unbounded',
    request: restoreRequestSchema,
    response: restorePlanSchema,
  },
} as const satisfies Operations;
