import { stackOf } from '../../../../control/index.ts';
import { STACK_LABEL, timestamp } from '../../../../model/index.ts';
import type { Changed, View } from '../../../../store/index.ts';
import type { EventSubject } from './swarm-events.ts';

/**
 * Returns an event if a change stores or removes the certificate of a host name, or records a failure to get one.
 *
 * @param view The state after the change. The event belongs to the stack that has a route for the host name in it.
 */
export function certificateEvent(changed: Changed, view: View): EventSubject | undefined {
  if (changed.table === 'certificateFailure' && changed.after !== undefined) {
    const { Host, Reason, Failures, RetryAt } = changed.after.Spec;
    return hostEvent(view, Host, 'fail', { error: Reason, failures: String(Failures), retry: timestamp(RetryAt) });
  }
  if (changed.table !== 'certificate') return undefined;
  const { before, after } = changed;
  if (after === undefined) return before && hostEvent(view, before.Spec.Host, 'remove', { source: before.Spec.Source });
  // A request to renew the certificate changes only its renewal time.
  if (before?.Internal.Chain === after.Internal.Chain) return undefined;
  const { Host, Source, Origin, ExpiresAt } = after.Spec;
  const action = before?.Spec.Origin === Origin ? 'renew' : 'issue';
  return hostEvent(view, Host, action, { source: Source, expires: timestamp(ExpiresAt) });
}

function hostEvent(view: View, host: string, Action: string, details: Readonly<Record<string, string>>): EventSubject {
  // All routes of a host name are in one stack.
  const [service] = view.find('service', 'host', host);
  const stack = service && stackOf(service);
  const Attributes = { name: host, ...details, ...(stack && { [STACK_LABEL]: stack }) };
  return { Type: 'certificate', Action, Actor: { ID: host, Attributes } };
}
