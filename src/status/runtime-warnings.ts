import { formatList } from '../base/index.ts';
import { type Node, nameOf, type Permissions, runcWarning, type User } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Tells administrators on which nodes the runtime does not isolate stacks or operators. Scans all users and nodes. */
export function runtimeWarnings(view: View, permissions: Permissions | undefined): Array<{ Message: string }> {
  if (permissions?.isAdmin === false) return [];
  const ready = [...view.list('node')].filter(({ Status }) => Status.State === 'ready');
  const hasOperators = [...view.list('user')].some(mayBeOperator);
  const withOldRunc = ready.filter(({ Description }) => hasOperators && runcWarning(Description?.Internal?.Runc));
  const unfiltered = ready.filter(({ Description }) => Description?.Internal?.BridgeUnfiltered);
  const messages: string[] = [];
  if (withOldRunc.length > 0)
    messages.push(
      `operators may become root on ${formatNames(withOldRunc)}, whose runc has known container escapes: run "ruche doctor" there to see what to install`,
    );
  if (unfiltered.length > 0)
    messages.push(
      `other containers can reach the tasks without networks on ${formatNames(unfiltered)}, because nftables cannot filter Docker's default bridge: see the daemon log there for the cause`,
    );
  return messages.map((Message) => ({ Message }));
}

function formatNames(nodes: readonly Node[]): string {
  return formatList(nodes.map((node) => nameOf('node', node)).sort());
}

/** The roles of a single sign-on user can change with each login. */
function mayBeOperator({ Spec, Internal }: User): boolean {
  return !Spec.Disabled && (Internal.Sso !== undefined || Spec.Grants.some(({ Role }) => Role === 'operator'));
}
