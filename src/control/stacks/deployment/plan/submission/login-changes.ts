/** Remembers when the logins of a stack's databases have changed, because backups outlive the revisions that show it. */
import {
  changedLogins,
  databaseMountOf,
  dataNameOf,
  payloadReader,
  type StoredStack,
  type Timestamp,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';

/** This is far more than the accounts that the variables of one stack declare. */
const MAX_LOGIN_CHANGES = 100;

export function withLoginChanges(
  view: View,
  stored: StoredStack | undefined,
  changes: readonly ServiceChange[],
  At: Timestamp,
): Pick<StoredStack, 'LoginChanges'> {
  const added = changes.flatMap(({ live, desired }) => {
    const mount = desired && databaseMountOf(desired.Spec);
    if (live === undefined || desired === undefined || mount === undefined) return [];
    const logins = changedLogins(live.Spec, desired.Spec, payloadReader(view));
    return logins.flatMap(({ login }) => (login ? { Volume: dataNameOf(mount), User: login.user, At } : []));
  });
  const earlier = (stored?.LoginChanges ?? []).filter(
    ({ Volume, User }) => !added.some((change) => change.Volume === Volume && change.User === User),
  );
  const LoginChanges = [...earlier, ...added].slice(-MAX_LOGIN_CHANGES);
  return LoginChanges.length === 0 ? {} : { LoginChanges };
}
