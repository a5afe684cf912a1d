import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import type { Stack } from '../../compose/index.ts';
import { parsePreviewStack, type Service, STACK_LABEL } from '../../model/index.ts';

/**
 * A clone in a directory with another name would become a second stack with empty volumes. Returns a warning if a stack
 * already has the project's services under another name. Call it only for a project that its directory has named.
 */
export async function describeNamesake(daemon: DaemonAddress, stack: Stack): Promise<string[]> {
  const services = await fetchApi<Service[]>(daemon, '/services');
  const byStack = Map.groupBy(services, ({ Spec }) => Spec.Labels?.[STACK_LABEL]);
  if (byStack.has(stack.name)) return [];
  for (const [name, ofStack] of byStack) {
    if (name === undefined || parsePreviewStack(name) !== undefined || ofStack.length !== stack.services.length)
      continue;
    const names = new Set(ofStack.map(({ Spec }) => Spec.Name));
    if (stack.services.every(({ key }) => names.has(`${name}_${key}`)))
      return [
        `This creates the stack ${stack.name}, which is named after its directory. The stack ${name} has the same services. If you mean that one, add "name: ${name}" to the Compose file.`,
      ];
  }
  return [];
}
