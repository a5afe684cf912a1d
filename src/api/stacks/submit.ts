import type { Instant } from '../../base/index.ts';
import { type Candidate, type CandidateContext, decideSubmission } from '../../control/index.ts';
import { storeError, type View } from '../../store/index.ts';
import { authorizeCandidate } from '../access/stack-rules.ts';
import { visibleView } from '../access/visibility.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { commit, consistentView, requireManager } from '../swarm/manager-access.ts';
import type { SubmissionResult } from './schemas.ts';

export interface SubmitRequest {
  /** Resolves the request against a view. It is called again in the step that commits. */
  readonly candidateOf: (view: View, context: CandidateContext) => Candidate;
  readonly timeoutSeconds?: number | undefined;
  readonly forgetsVolumes?: boolean;
  readonly warnings?: readonly string[];
}

/** Returns the name under which a request appears in the history of a stack. */
export function userOf({ identity, caller }: Exchange): string | undefined {
  return identity?.user.Spec.Name ?? (caller.kind === 'tls' ? caller.subject : undefined);
}

/** Reads a query parameter that decides whether something is written, so a misspelled value must not count as false. */
export function booleanParameter({ query }: Exchange, name: string): boolean {
  const value = query.get(name) ?? 'false';
  if (value !== 'true' && value !== 'false')
    throw apiError('query-invalid', { name, value, expected: 'true or false' });
  return value === 'true';
}

/**
 * Authorizes a new revision, and stores it unless the request is a dry run. Nothing is written before the whole revision
 * has been validated and authorized. The response does not wait for the deployment.
 */
export async function submit(ports: ApiPorts, exchange: Exchange, request: SubmitRequest): Promise<SubmissionResult> {
  const { swarm, random } = ports;
  const { signal } = exchange;
  const isDryRun = booleanParameter(exchange, 'dry-run');
  const permissions = exchange.identity?.permissions;
  const decide = (view: View, now: Instant) => {
    const visible = (full: View) => visibleView(full, permissions);
    const candidate = request.candidateOf(view, { now, random, permissions, visible });
    const submission = decideSubmission(candidate, {
      now,
      random,
      user: userOf(exchange),
      timeoutMs: request.timeoutSeconds ? request.timeoutSeconds * 1_000 : undefined,
      forgetsVolumes: request.forgetsVolumes ?? false,
      authorize: (fallback) => authorizeCandidate(view, permissions, candidate, fallback),
    });
    const specs = candidate.content.Services.map(({ Spec }) => Spec);
    const revision = { number: submission.revision, copyOf: candidate.copyOf, specs };
    exchange.subject = { id: undefined, name: candidate.stack, revision };
    return { candidate, submission };
  };

  let decided = decide(await consistentView(swarm, signal), requireManager(swarm).storeNow());
  const { preparations } = decided.candidate;
  if (!isDryRun && (preparations.length > 0 || decided.submission.transaction !== undefined)) {
    await Promise.all(preparations.map((transaction) => commit(swarm, signal, 'the stack', () => transaction)));
    await commit(swarm, signal, 'the stack', (view, now) => {
      decided = decide(view, now);
      if (decided.candidate.preparations.length > 0) throw storeError('concurrent-update', { object: 'the stack' });
      return decided.submission.transaction ?? { preconditions: [], changes: [] };
    });
  }
  const { candidate, submission } = decided;
  return {
    Revision: submission.revision,
    ...(candidate.copyOf !== undefined && { CopyOf: candidate.copyOf }),
    Unchanged: submission.transaction === undefined,
    Changes: submission.changes.map(({ name, action, startsTasks, reason }) => ({
      Name: name,
      Action: action,
      StartsTasks: startsTasks,
      ...(reason && { Reason: reason }),
    })),
    Warnings: [...(request.warnings ?? []), ...submission.warnings],
  };
}
