import { stackOf } from '../control/index.ts';
import { describeProtectionGaps, type Permissions } from '../model/index.ts';
import type { View } from '../store/index.ts';

/** Names the services that lack a protection which other services of their stack have. */
export function protectionGapWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack: string }> {
  // A one-off task has a service of its own, which mounts the volumes of the original.
  const services = [...view.list('service')].filter(({ Internal }) => Internal.Run === undefined);
  return [...Map.groupBy(services, stackOf)].flatMap(([Stack, ofStack]) => {
    if (Stack === undefined || permissions?.views(Stack) === false) return [];
    return describeProtectionGaps(ofStack.map(({ Spec }) => Spec)).map(({ message }) => ({ Message: message, Stack }));
  });
}
