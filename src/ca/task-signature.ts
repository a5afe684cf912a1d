/**
 * A manager's signed statement that a task ran on a node. The node stores it with the task's log. After the task has been
 * deleted, it tells managers which service and stack the log belongs to, without their having to trust the node.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';

/** 132 bits in base64url. */
const MAC_CHARACTERS = 22;

export interface TaskOrigin {
  readonly nodeId: string;
  readonly taskId: string;
  readonly slot: number;
  readonly serviceId: string;
  readonly serviceName: string;
}

/** Returns `MAC:STACK`. The stack is empty for a service outside stacks. */
export function signTask(key: string, origin: TaskOrigin, stack: string | undefined): string {
  const { nodeId, taskId, slot, serviceId, serviceName } = origin;
  const message = JSON.stringify([nodeId, taskId, slot, serviceId, serviceName, stack ?? '']);
  const mac = createHmac('sha256', key).update(message).digest('base64url');
  return `${mac.slice(0, MAC_CHARACTERS)}:${stack ?? ''}`;
}

/** Returns the stack that a signature names, or `undefined` if `signTask` did not make it for this task and node. */
export function verifyTask(
  key: string,
  origin: TaskOrigin,
  signature: string,
): { readonly stack: string | undefined } | undefined {
  const stack = signature.slice(MAC_CHARACTERS + 1) || undefined;
  const [expected, actual] = [Buffer.from(signTask(key, origin, stack)), Buffer.from(signature)];
  return expected.length === actual.length && timingSafeEqual(expected, actual) ? { stack } : undefined;
}
