import * as Type from 'typebox';
import { integer, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = (description: string) => Type.Optional(text(description));
const oneOf = <const Values extends readonly string[]>(values: Values) =>
  Type.Unsafe<Values[number]>({ type: 'string', enum: values });

export const historyKinds = ['failure', 'deployment', 'scaling', 'failover', 'node', 'condition', 'drill'] as const;
export type HistoryKind = (typeof historyKinds)[number];

const logSchema = Type.Object(
  {
    Time: optional('When the task failed.'),
    TaskID: Type.String(),
    Node: Type.Optional(Type.String()),
    Lines: Type.Optional(Type.Array(Type.String(), { description: 'They are absent until the log has been read.' })),
    Error: optional('Why the log could not be read.'),
  },
  { title: 'HistoryLog' },
);
export type HistoryLog = Type.Static<typeof logSchema>;

// All times are in UTC with milliseconds, so they can be compared as strings.
const entryFields = {
  ID: Type.String(),
  Time: text('The RFC 3339 time at which the cluster learned of the event, or of the first of repeated failures.'),
  LastTime: optional('The time of the last of repeated failures.'),
  Count: Type.Integer({ description: 'The number of failures, or 1 for any other kind.' }),
  Kind: oneOf(historyKinds),
  Action: text('What happened, in one word, such as failed, updated or down.'),
  Severity: oneOf(['info', 'warning', 'error']),
  Message: text('The cause of a failure, or what changed.'),
  Stack: optional('The stack to which the service belonged at the time.'),
  Service: Type.Optional(Type.String()),
  ServiceID: Type.Optional(Type.String()),
  Nodes: Type.Optional(Type.Array(Type.String(), { description: 'The node that changed, or those of the tasks.' })),
  Image: Type.Optional(Type.String()),
  ImageDigest: optional('The digest or image ID to which the cluster had pinned the tag.'),
  TaskID: optional('The task that failed last.'),
  Volumes: Type.Optional(Type.Array(Type.String(), { description: 'The volumes that have failed over.' })),
  OperationID: optional('The volume operation of a failover. It is deleted after a day.'),
  ExitCode: Type.Optional(Type.Integer()),
  Logs: Type.Optional(Type.Array(logSchema, { description: 'The oldest and the newest stored log of the entry.' })),
};

const entrySchema = Type.Object(entryFields, { title: 'HistoryEntry' });
export type HistoryEntry = Type.Static<typeof entrySchema>;

const historyReportSchema = Type.Object(
  {
    Entries: Type.Array(entrySchema, { description: 'The most recent matching entries, oldest first.' }),
    Omitted: Type.Integer({ description: 'The number of older entries that exceed the limit.' }),
    Incomplete: Type.Array(
      Type.Object({
        From: optional('It is absent if the period has no known start.'),
        Until: optional('It is absent if the period has not ended.'),
        Reason: Type.String(),
        IsStart: Type.Optional(
          Type.Boolean({
            description: 'Set if the history only starts after this period, and the query has neither since nor until.',
          }),
        ),
      }),
      { description: 'The periods of which entries may be missing.' },
    ),
  },
  { title: 'HistoryReport' },
);
export type HistoryReport = Type.Static<typeof historyReportSchema>;

/** A line of the history's files. The same record can be stored more than once. */
export const recordSchema = Type.Object({
  ...entryFields,
  /** The Raft index of the commit that the record describes. */
  Index: Type.Integer(),
  /** The index of the last commit, if the record counts the failures of several. */
  LastIndex: Type.Optional(Type.Integer()),
  /** Failures have the same value if they have the same service version and the same cause. */
  Loop: Type.Optional(Type.String()),
});
export type HistoryRecord = Type.Static<typeof recordSchema>;

/** The commits with `After < index <= Through`, which happened between `From` and `Until`. */
const gapSchema = Type.Object({
  After: Type.Integer(),
  Through: Type.Integer(),
  From: Type.String(),
  Until: Type.String(),
});
export type Gap = Type.Static<typeof gapSchema>;

/** What a manager's history contains. */
export const coverageSchema = Type.Object({
  /** The index and the time of the last commit that was recorded. They are 0 and empty before the first one. */
  Index: Type.Integer(),
  Time: Type.String(),
  /** The earlier commits that were not recorded, oldest first. */
  Gaps: Type.Array(gapSchema),
  /** By the key of a share or a group, the time of the newest record that was deleted for lack of space. */
  Discarded: Type.Record(Type.String(), Type.String()),
});
export type Coverage = Type.Static<typeof coverageSchema>;

export const lastTimeOf = ({ Time, LastTime }: HistoryEntry): string => LastTime ?? Time;

export const historyLimit = { default: 100, maximum: 1_000 };

export const historyOperations = {
  'GET /history': {
    id: 'getHistory',
    summary: 'Get the task failures, deployments, scaling, failovers and node changes of the last 30 days',
    // The entries contain log lines, so the verb is that of logs.
    permission: ['history', 'logs'],
    query: {
      service: text('The name or ID of a service, which may have been removed.'),
      stack: text('The name of a stack.'),
      node: text('The name of a node, or the ID of one that still exists.'),
      kind: text(`A comma-separated list of: ${historyKinds.join(', ')}.`),
      since: time('Selects entries from this RFC 3339 time on.'),
      until: time('Selects entries up to this RFC 3339 time.'),
      limit: integer(`The number of entries, up to ${historyLimit.maximum}. The default is ${historyLimit.default}.`),
    },
    response: historyReportSchema,
  },
} as const satisfies Operations;
