import { formatList, sanitizeLine } from '../../../../../base/index.ts';
import { environmentOf } from '../../../../services/admission/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';

/** Describes the environment variables that would lose their values, as when a checkout lacks its `.env` file. */
export function emptiedVariables(changes: readonly ServiceChange[]): string[] {
  return changes.flatMap(({ name, live, desired }) => {
    const before = environmentOf(live?.Spec);
    const emptied = [...environmentOf(desired?.Spec)].filter(([key, value]) => value === '' && before.get(key));
    if (emptied.length === 0) return [];
    const names = sanitizeLine(formatList(emptied.map(([key]) => key)));
    return `${name}: ${names} would become empty, although the running service has a value`;
  });
}
