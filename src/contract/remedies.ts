import * as Type from 'typebox';
import { flag, integer, list, oneOf, text } from './fields.ts';

const optional = Type.Optional;
const nodeName = text('The name or the ID of a node.');

/** Something that a user can do. `commandOf` renders it for a terminal, and the dashboard as a button where it can. */
export const remedySchema = Type.Union(
  [
    Type.Object({
      Kind: oneOf(
        'add-node',
        'check-network',
        'choose-name-servers',
        'decline-encryption',
        'deploy',
        'deploy-newest-images',
        'enable-encryption',
        'enable-ingress',
        'enable-zone',
        'force-new-cluster',
        'inspect-ingress',
        'list-destinations',
        'list-images',
        'list-operations',
        'list-trash',
        'log-in-to-registry',
        'print-join-command',
        'release-upgrade',
        'repair-backups',
        'set-repository',
        'show-status',
        'upgrade-cluster',
        'verify-backups',
      ),
    }),
    Type.Object({
      Kind: oneOf('replace-node', 'inspect-node', 'activate-node', 'set-public-address'),
      NodeID: text(),
      Name: optional(text('Present if it identifies the node.')),
    }),
    Type.Object({ Kind: oneOf('remove-node'), Node: nodeName, IsForced: optional(flag()) }),
    Type.Object({
      Kind: oneOf('check-host', 'start-daemon', 'unlock-manager', 'read-pool-log', 'read-space-log'),
      RunsOn: optional(text('The name of the node on which the command must run.')),
    }),
    Type.Object({ Kind: oneOf('kill-container'), Container: text(), RunsOn: text() }),
    Type.Object({
      Kind: oneOf(
        'accept-backup-size',
        'cancel-canary',
        'explain',
        'force-rollout',
        'promote-canary',
        'read-logs',
        'read-previous-logs',
        'reset-schedule',
        'resolve-image',
        'restart',
        'roll-back',
        'run-job',
        'scale-to-one',
      ),
      Service: text(),
    }),
    Type.Object({ Kind: oneOf('read-run-logs'), Service: text(), Run: integer() }),
    Type.Object({ Kind: oneOf('back-up'), Service: optional(text('It is absent for the cluster state.')) }),
    Type.Object({
      Kind: oneOf('list-revisions', 'list-variables', 'follow-deployment', 'cancel-deployment', 'trash-stack'),
      Stack: text(),
    }),
    Type.Object({
      Kind: oneOf('roll-back-stack'),
      Stack: text(),
      Revision: optional(integer()),
      WithData: optional(flag()),
    }),
    Type.Object({ Kind: oneOf('restore-stack'), Stack: text(), RemovedAt: optional(text()) }),
    Type.Object({
      Kind: oneOf('switch-to-standby'),
      Replica: text('A name such as db.1.'),
      Node: text('The standby.'),
    }),
    Type.Object({
      Kind: oneOf('list-snapshots', 'reset-volume'),
      RecordID: text(),
      Volume: text(),
      NodeID: text(),
      Node: optional(text('The name of the node, if another one may have a volume of this name too.')),
    }),
    Type.Object({ Kind: oneOf('use-copy', 'remove-copy'), Volumes: list(text()), Node: nodeName }),
    Type.Object({ Kind: oneOf('export-copy'), Volume: text(), Node: nodeName }),
    Type.Object({ Kind: oneOf('export-snapshot'), Volume: text(), SnapshotID: text() }),
    Type.Object({ Kind: oneOf('cancel-move'), OperationID: text() }),
    Type.Object({ Kind: oneOf('cancel-restore'), OperationID: text(), IsConfirmed: optional(flag()) }),
  ],
  { title: 'Remedy' },
);
export type Remedy = Type.Static<typeof remedySchema>;

export const remediesSchema = Type.Optional(
  list(
    remedySchema,
    'What a user can do about the problem, best first. Clients must ignore kinds that they do not know.',
  ),
);
