/** What protects the data of each volume and stack against the loss of nodes. */
import * as Type from 'typebox';
import { integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;

export const standbyStatusSchema = named(
  'StandbyStatus',
  {
    State: oneOf('current', 'behind', 'copying', 'unreachable', 'missing'),
    NodeID: optional(text('The node that keeps the copy.')),
    Hostname: optional(text()),
    Replica: optional(text('The replica to name in a move to the standby, such as db.1.')),
    IntervalMs: integer('How often the copy is updated.'),
    CopiedAt: optional(time('The copy has every write from before this time.')),
    AgeMs: optional(integer('The time from CopiedAt until now, or until the node with the data was lost.')),
    Problem: optional(text('Why the standby needs attention. A first copy in progress is not a problem.')),
    FailoverObstacle: optional(text('Why it would not take over by itself now. It is absent if it would.')),
  },
  'The copy of a volume on another node. Only the states current and behind have a copy of a known age.',
);
export type StandbyStatus = Type.Static<typeof standbyStatusSchema>;

export const standbySummarySchema = named('StandbySummary', {
  Services: list(text(), 'The services that write to the volumes. They fail over together.'),
  Stack: optional(text()),
  Hostname: text('The node that has the data.'),
  Standby: standbyStatusSchema,
});
export type StandbySummary = Type.Static<typeof standbySummarySchema>;

const recoveryPoint = named(
  'RecoveryPoint',
  {
    Volume: text('The name of the volume. For a stack, it is the one that would lose the most.'),
    Source: oneOf('replicas', 'standby', 'backup', 'none'),
    AgeMs: optional(integer('The period whose writes would be lost. It is set for a standby and a backup.')),
  },
  'The newest copy that would be left. With replicas, the service has its own copy on another node. With none, all data is lost.',
);
export type RecoveryPoint = Type.Static<typeof recoveryPoint>;

const recoveryPoints = { IfNodeFails: recoveryPoint, IfAllNodesFail: recoveryPoint };

const volumeProtection = named('VolumeProtection', {
  ID: text('The ID of the volume record.'),
  Name: text('The name of the volume, or a host path.'),
  NodeID: text(),
  Hostname: text(),
  Stack: optional(text()),
  Standby: optional(standbyStatusSchema),
  ...recoveryPoints,
});
export type VolumeProtection = Type.Static<typeof volumeProtection>;

const stackProtection = named('StackProtection', { Name: text(), ...recoveryPoints });
export type StackProtection = Type.Static<typeof stackProtection>;

const dataProtectionSchema = named('DataProtection', {
  Volumes: list(volumeProtection, 'The local volumes and host paths that services write to.'),
  Stacks: list(stackProtection, 'The stacks that have such volumes.'),
});
export type DataProtection = Type.Static<typeof dataProtectionSchema>;

export const protectionOperations = {
  'GET /data-protection': {
    id: 'getDataProtection',
    summary: 'Get the standby of each volume, and what each volume and stack would lose with one node or with all',
    permission: ['volumeRecord', 'list'],
    response: dataProtectionSchema,
  },
} as const satisfies Operations;
