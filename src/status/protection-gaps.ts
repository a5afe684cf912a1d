import { describeSeparateGroups, findLiveProtectedGroups, stackOf } from '../control/index.ts';
import { describeProtectionGaps, type Permissions } from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';

/** Names the services that lack a protection which other services of their stack have, or that are protected apart from them. */
export function protectionGapWarnings(
  view: View,
  permissions: Permissions | undefined,
): Array<{ Message: string; Stack: string }> {
  const services = servicesFor(view, 'status');
  return [...Map.groupBy(services, stackOf)].flatMap(([Stack, ofStack]) => {
    if (Stack === undefined || permissions?.views(Stack) === false) return [];
    const specs = ofStack.map(({ Spec }) => Spec);
    const gaps = describeProtectionGaps(specs).map(({ message }) => message);
    const separation = describeSeparateGroups(findLiveProtectedGroups(view, ofStack));
    return gaps.concat(separation ?? []).map((Message) => ({ Message, Stack }));
  });
}
