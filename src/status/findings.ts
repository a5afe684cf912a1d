import { maskPasswords } from '../base/index.ts';
import { type ClusterStatus, describeSource, quoteCommand } from '../contract/index.ts';
import { type Findings, stackOf } from '../control/index.ts';
import {
  type ClusterProblem,
  nameOf,
  type Service,
  type StoredStack,
  stackId,
  withoutCommandOutput,
} from '../model/index.ts';
import { servicesFor, stacksFor, type View } from '../store/index.ts';
import { pastFailovers } from './failovers.ts';
import { statusProblems } from './status-problems.ts';

type Failure = Findings['failures'][number];

/** Returns what notifications report: the problems in a status, the failovers, and the failed deployments. */
export function findingsOf(view: View, status: ClusterStatus): Findings {
  const failovers = pastFailovers(view).map(
    ({ Remedies: _remedies, ...failover }) => ({ ...failover, Type: 'failover' }) as const,
  );
  return {
    problems: statusProblems(view, status).map(withoutSecrets),
    failures: [...failovers, ...failedDeployments(view).map(withoutSecrets)],
  };
}

/**
 * Removes the output of containers, and the passwords in URLs and mount options. Inside the cluster, only those who may read
 * logs see such text. A notification goes to a third party, and its readers need no account.
 */
function withoutSecrets<Problem extends ClusterProblem>(problem: Problem): Problem {
  return { ...problem, Message: maskPasswords(withoutCommandOutput(problem.Message)) };
}

/** Lists the failed revisions of stacks and the services that have rolled back on their own, newest first. */
function failedDeployments(view: View): Failure[] {
  const revisions = stacksFor(view, 'health').flatMap(failedRevisions);
  const updates = servicesFor(view, 'health').flatMap((service) => failedUpdate(view, service) ?? []);
  return [...revisions, ...updates].sort((a, b) => Date.parse(b.At) - Date.parse(a.At));
}

const outcomes: Readonly<Record<string, string>> = {
  'rolled-back': 'was rolled back',
  failed: 'was not rolled back',
  'rollback-failed': 'so did its rollback',
};

function failedRevisions({ Spec: { Name }, History }: StoredStack): Failure[] {
  return History.flatMap(({ Number: revision, State, Failure, Source, CreatedAt, EndedAt }) => {
    const outcome = outcomes[State];
    // A failure without a service is a cancellation.
    if (outcome === undefined || EndedAt === undefined || Failure?.Service === undefined) return [];
    const commit = Source === undefined ? '' : ` from commit ${describeSource(Source)}`;
    return {
      // The numbers start again when a stack is removed and deployed again.
      Key: `deployment/${Name}/${revision}/${CreatedAt}`,
      Message: `revision ${revision} of stack ${Name}${commit} failed, and ${outcome}: ${Failure.Service}: ${Failure.Message}`,
      Stack: Name,
      At: EndedAt,
    };
  });
}

/** A paused update is not listed, because it is a problem of the status. */
function failedUpdate(view: View, service: Service): Failure | undefined {
  const { ID, UpdateStatus, PreviousSpec } = service;
  // A rollback that a user requests keeps the spec that it leaves, and an automatic one does not.
  if (!UpdateStatus?.State.startsWith('rollback') || PreviousSpec !== undefined) return undefined;
  const { StartedAt } = UpdateStatus;
  const Stack = stackOf(service);
  const revisions = Stack === undefined ? [] : (view.get('stack', stackId(Stack))?.History ?? []);
  const startedAt = Date.parse(StartedAt);
  const isPartOfRevision = revisions.some(
    ({ CreatedAt, EndedAt }) =>
      Date.parse(CreatedAt) <= startedAt && (EndedAt === undefined || startedAt <= Date.parse(EndedAt)),
  );
  if (isPartOfRevision) return undefined;
  const name = nameOf('service', service);
  return {
    Key: `update/${ID}/${StartedAt}`,
    Message: `the update of service ${name} failed and started a rollback: see ${quoteCommand({ Kind: 'explain', Service: name })}`,
    ...(Stack && { Stack }),
    At: StartedAt,
  };
}
