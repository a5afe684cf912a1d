/** The requests and responses for recovering from the loss of one node or of all nodes. */
import * as Type from 'typebox';
import { COMMAND } from '../model/index.ts';
import { emptySchema, flag, integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';
import { remediesSchema } from './remedies.ts';
import { repositoryRequestSchema, strict } from './volumes.ts';
import { warningProperties } from './warnings.ts';

const { Location, Password, S3, Sftp, Rest } = repositoryRequestSchema.properties;
const DryRun = Type.Optional(flag('true to get only the plan'));

const clusterRestoreRequestSchema = Type.Object(
  {
    Location,
    Password,
    S3,
    Sftp,
    Rest,
    Passphrase: Type.Optional(text("the repository's password when the state was saved, if it has changed since")),
    AdvertiseAddr: text(`the address of this node, as for "${COMMAND.init}"`),
    Cluster: Type.Optional(text('the ID of the cluster, or a prefix of it')),
    Before: Type.Optional(text('a time in RFC 3339 format, from which on snapshots are ignored')),
    IsRehearsal: flag('true for a copy that cannot affect the original'),
    Force: Type.Optional(flag('true to restore although managers of the original respond')),
    DryRun,
  },
  strict(
    'ClusterRestoreRequest',
    'Location, Password, S3, Sftp, Rest, Passphrase, AdvertiseAddr, Cluster, Before, IsRehearsal, Force and DryRun',
  ),
);
export type ClusterRestoreRequest = Type.Static<typeof clusterRestoreRequestSchema>;

const planSchema = named('RecoveryPlan', {
  ClusterID: text(),
  Items: list(
    Type.Object({
      Kind: oneOf('state', 'image', 'volume'),
      Name: text(),
      Hostname: Type.Optional(text('The lost node that had the volume.')),
      Snapshot: Type.Optional(
        Type.Object(
          { ID: text(), Time: time(), SizeBytes: integer() },
          { description: 'Without one, the users of the volume wait.' },
        ),
      ),
    }),
  ),
  Failovers: Type.Optional(
    list(
      Type.Object({ Volumes: list(text()), Target: text('The hostname of the standby.'), WritesMissingSince: time() }),
      'For a node, the data that continues from a standby instead of a backup.',
    ),
  ),
  Services: Type.Optional(list(text(), 'For a node, the services that must be stable afterward.')),
  NeedNode: Type.Optional(list(text(), 'Those of them with a replica that no remaining node can take.')),
  Failing: Type.Optional(list(text(), 'The other services of their stacks, which are failing already.')),
  CanBackUp: Type.Optional(flag('For a node, whether the cluster can save its state afterward.')),
  ...warningProperties,
});
export type RecoveryPlan = Type.Static<typeof planSchema>;

const clusterRestoreSchema = named('ClusterRestore', {
  ClusterID: text(),
  Location: text(),
  SavedAt: time('The time of the newest snapshot that is restored.'),
  IsRehearsal: flag(),
  IsStarted: flag('Until then, the nodes are paused.'),
  MissingImages: list(
    Type.Object({ ID: text(), Name: text(), IsCurrent: flag('It is false if only a rollback needs the image.') }),
    'The images that the repository has and the managers lack.',
  ),
  Warnings: list(text()),
});
export type ClusterRestoreInfo = Type.Static<typeof clusterRestoreSchema>;

const unstableServices = list(
  named('UnstableService', {
    ID: text(),
    Name: text(),
    Unstable: integer('The number of replicas that are neither stable nor completed.'),
    Down: integer('How many of those are not ready either.'),
    Unplaced: integer('How many of those no node can take.'),
    Desired: integer('The number of replicas that the service should have.'),
    Reason: text(),
    IsFetchingImage: flag('The reason then shows the progress.'),
  }),
  'The services that are not stable, and do not wait for data.',
);

const progressSchema = named('RecoveryProgress', {
  IsWorking: flag('It is false when all data is back, or when the rest needs a decision.'),
  Volumes: list(
    Type.Object({
      ID: text(),
      Name: text(),
      Stack: Type.Optional(text()),
      IsBlocked: flag(),
      Message: text(),
      Remedies: remediesSchema,
    }),
    'The volumes that are still missing.',
  ),
  Services: unstableServices,
});
export type RecoveryProgress = Type.Static<typeof progressSchema>;

export const recoveryOperations = {
  'POST /cluster-restore': {
    id: 'restoreCluster',
    summary: 'Make this node, which is in no cluster, the first manager of the cluster in a backup repository',
    permission: ['clusterRestore', 'create'],
    deadline: 'unbounded',
    request: clusterRestoreRequestSchema,
    response: planSchema,
  },
  'GET /cluster-restore': {
    id: 'getClusterRestore',
    summary: 'Describe the restore that has created this cluster',
    permission: ['clusterRestore', 'read'],
    response: clusterRestoreSchema,
  },
  'POST /cluster-restore/images/{id}': {
    id: 'restoreImage',
    summary: 'Copy a missing image from the repository to this manager',
    permission: ['clusterRestore', 'update'],
    deadline: 'unbounded',
    response: emptySchema,
  },
  'POST /cluster-restore/start': {
    id: 'startRestoredCluster',
    summary: 'Activate the new nodes and restore the volumes, or repeat the restores that have failed',
    permission: ['clusterRestore', 'update'],
    response: emptySchema,
  },
  'POST /nodes/{id}/recovery': {
    id: 'recoverNode',
    summary: 'Demote and remove a node that is down, and restore its volumes on other nodes',
    permission: ['recovery', 'create'],
    deadline: 'unbounded',
    request: Type.Object(
      { DryRun, Force: Type.Optional(flag('true if the machine is off, so that none of its tasks can still run')) },
      strict('NodeRecoveryRequest', 'DryRun and Force'),
    ),
    response: planSchema,
  },
  'GET /recovery': {
    id: 'getRecovery',
    summary: 'List the volumes and services that are not back yet',
    permission: ['recovery', 'read'],
    response: progressSchema,
  },
  'GET /unstable-services': {
    id: 'listUnstableServices',
    summary: 'List the services with replicas that are not stable, as after a reboot',
    permission: ['recovery', 'read'],
    response: unstableServices,
  },
} as const satisfies Operations;
