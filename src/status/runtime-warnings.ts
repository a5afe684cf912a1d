import { formatList } from '../base/index.ts';
import { nameOf, type Permissions, runcWarning, type User } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Tells administrators on which nodes an old runc defeats the limits of the operator role. Scans all users and nodes. */
export function runtimeWarnings(view: View, permissions: Permissions | undefined): Array<{ Message: string }> {
  if (permissions?.isAdmin === false || ![...view.list('user')].some(mayBeOperator)) return [];
  const names = [...view.list('node')]
    .filter(({ Status, Description }) => Status.State === 'ready' && runcWarning(Description?.Internal?.Runc))
    .map((node) => nameOf('node', node));
  if (names.length === 0) return [];
  const risk = `operators may become root on ${formatList(names.sort())}, whose runc has known container escapes`;
  return [{ Message: `${risk}: run "ruche doctor" there to see what to install` }];
}

/** The roles of a single sign-on user can change with each login. */
function mayBeOperator({ Spec, Internal }: User): boolean {
  return !Spec.Disabled && (Internal.Sso !== undefined || Spec.Grants.some(({ Role }) => Role === 'operator'));
}
