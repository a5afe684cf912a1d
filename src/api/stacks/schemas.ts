/** The requests and responses under `/ruche/v1/stacks`. A browser application can import their types. */
import * as Type from 'typebox';
import {
  dependencyConditions,
  deploymentStates,
  progressStates,
  revisionOrigins,
  serviceActions,
} from '../../model/index.ts';
import { flag, integer, list, named, oneOf, text, time } from '../v1/schemas.ts';

const optional = Type.Optional;

const revisionInfo = named('RevisionInfo', {
  Number: integer(),
  Origin: oneOf(...revisionOrigins),
  User: optional(text('Absent if the request came through a socket.')),
  CreatedAt: time(),
  EndedAt: optional(time()),
  State: oneOf(...deploymentStates),
  CopyOf: optional(integer('The revision that a manual rollback copied.')),
  RollbackTo: optional(integer('The revision that the stack returns to if this one fails.')),
  Failure: optional(
    named('DeploymentFailure', { Service: optional(text()), Message: text(), TaskID: optional(text()) }),
  ),
  Notes: list(text()),
});
export type RevisionInfo = Type.Static<typeof revisionInfo>;

const summaryFields = {
  Name: text(),
  Services: integer('The number of services that exist now.'),
  Current: optional(integer('The last revision that ran completely.')),
  Latest: optional(revisionInfo),
};

export const stackSummarySchema = named(
  'StackSummary',
  summaryFields,
  'A stack that only `docker stack deploy` has deployed has no revisions.',
);
export type StackSummary = Type.Static<typeof stackSummarySchema>;

export const stackInfoSchema = named('StackInfo', {
  ...summaryFields,
  Modified: flag('Whether the services differ from the current revision.'),
  History: list(revisionInfo, 'Oldest first.'),
  Volumes: list(
    named('StackVolume', { Name: text(), Service: text(), Slot: integer(), NodeID: text(), Hostname: text() }),
    'Where the local volumes were last used.',
  ),
});
export type StackInfo = Type.Static<typeof stackInfoSchema>;

export const revisionSchema = named('Revision', {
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
  State: oneOf(...progressStates),
  WaitsFor: list(text(), 'The services whose conditions are not met yet.'),
  Message: optional(text('What the service waits for, or why it failed.')),
  TaskID: optional(text('The task that the message is about.')),
  Ready: integer('The number of tasks that have run or completed so far.'),
  Desired: integer(),
});

export const deploymentStatusSchema = named('DeploymentStatus', {
  Index: integer('Changes with every step. Pass it as `after` to wait for the next one.'),
  Revision: revisionInfo,
  Services: list(serviceProgress, 'Only the newest revision has them. They stop changing when a rollback starts.'),
  Rollback: list(serviceProgress, 'The services that the automatic rollback restores or removes.'),
  Suspended: flag('Whether the deadline is suspended.'),
});
export type DeploymentStatus = Type.Static<typeof deploymentStatusSchema>;

export const rollbackRequestSchema = Type.Object(
  {
    Revision: optional(Type.Integer({ minimum: 1, description: 'a revision number' })),
    TimeoutSeconds: optional(Type.Integer({ minimum: 1, maximum: 2 ** 32, description: 'a number of seconds' })),
  },
  { title: 'RollbackRequest', additionalProperties: false },
);

export const submissionSchema = named('SubmissionResult', {
  Revision: integer('The new revision, or the current one if the stack is unchanged.'),
  CopyOf: optional(integer('The revision that a rollback copies.')),
  Unchanged: flag('If true, the stack already runs what was requested, and there is no deployment.'),
  Changes: list(
    named('ServiceChange', {
      Name: text(),
      Action: oneOf(...serviceActions),
      StartsTasks: flag('Whether all tasks of the service are new afterward.'),
      Reason: optional(text('Why the service is written although it matches the revision.')),
    }),
  ),
  Warnings: list(text()),
});
export type SubmissionResult = Type.Static<typeof submissionSchema>;
