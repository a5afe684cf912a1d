import { stackOf } from '../control/index.ts';
import { changedFilesByService, describeChangedFile, nameOf, type Permissions } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Names the services whose running tasks have written to a single mounted file, which the next task does not get. */
export function changedFileWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack?: string }> {
  return [...changedFilesByService(view.list('node'))].flatMap(([id, path]) => {
    const service = view.get('service', id);
    if (service === undefined) return [];
    const Stack = stackOf(service);
    if (permissions?.views(Stack) === false) return [];
    return { Message: describeChangedFile(nameOf('service', service), path), ...(Stack && { Stack }) };
  });
}
