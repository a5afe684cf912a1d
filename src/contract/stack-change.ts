import type { Encodable, RequestOf } from './operations.ts';
import { type QueryOf, type V1Request, v1 } from './request.ts';
import type { Plan } from './stacks.ts';

interface Change<Action extends 'deploy' | 'rollback'> {
  readonly name: string;
  readonly action: Action;
  readonly body: Encodable<RequestOf<`POST /stacks/{name}/${Action}`>>;
}

/** A deployment or a rollback. The body of a deployment contains the values of secrets. */
export type StackChange = Change<'deploy'> | Change<'rollback'>;
export type PlanQuery = QueryOf<'POST /stacks/{name}/rollback'>;

/** Returns the request that plans or applies a change. */
export function stackChangeRequest(
  { name, action, body }: StackChange,
  query: PlanQuery,
  enablesIngress?: boolean,
): V1Request<Plan> {
  if (action === 'deploy')
    return v1('POST /stacks/{name}/deploy', { name, query: { ...query, 'enable-ingress': enablesIngress }, body });
  return v1('POST /stacks/{name}/rollback', { name, query, body });
}

/** Adds what the stack may give up, each as `CODE:NAME`. */
export function withAccepted<T extends StackChange>(change: T, accepted: readonly string[] = []): T {
  if (accepted.length === 0) return change;
  return { ...change, body: { ...change.body, Accepted: [...(change.body.Accepted ?? []), ...accepted] } };
}

/** A manager refuses a release that still requires a rehearsal. */
export function withoutRehearsal(change: StackChange): StackChange {
  if (change.action !== 'deploy') return change;
  const { Rehearse: _done, ...body } = change.body;
  return { ...change, body };
}
