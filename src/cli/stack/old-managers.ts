import type { Stack, StackService } from '../../compose/index.ts';
import type { DeployedCheckout } from '../../contract/index.ts';
import { WRITABLE_FILES_LABEL } from '../../model/index.ts';

/**
 * Leaves out the derived label that a manager from before version 0.6 does not know. It would take the label for a change to the
 * project, and replace the tasks. Only such a manager names no authors.
 */
export function supportedBy({ OtherAuthors }: DeployedCheckout, stack: Stack): Stack {
  return OtherAuthors === undefined ? { ...stack, services: stack.services.map(withoutWritableFiles) } : stack;
}

function withoutWritableFiles(service: StackService): StackService {
  const { spec } = service;
  const container = spec.TaskTemplate?.ContainerSpec;
  const { [WRITABLE_FILES_LABEL]: _paths, ...Labels } = container?.Labels ?? {};
  const TaskTemplate = { ...spec.TaskTemplate, ContainerSpec: { ...container, Labels } };
  return { ...service, spec: { ...spec, TaskTemplate } };
}
