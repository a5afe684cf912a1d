import { STACK_LABEL, type Task, type TaskTemplate } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Returns the stack of a service, network, secret or config, if it has one. */
export function stackOf(object: {
  readonly Spec: { readonly Labels?: Readonly<Record<string, string>> };
}): string | undefined {
  return object.Spec.Labels?.[STACK_LABEL];
}

/** Returns the stack of a task's service. The template provides it after the service has been removed. */
export function stackOfTask(view: View, task: Task, template: TaskTemplate | undefined): string | undefined {
  const service = view.get('service', task.ServiceID);
  return service === undefined ? template?.ServiceLabels?.[STACK_LABEL] : stackOf(service);
}
