import { hash } from 'node:crypto';

const PART_CHARACTERS = 32;

/**
 * Returns the ID of a service's access log, which has the form of a container's ID. It depends on the stack, so a service that moves to
 * another stack does not take its log along.
 *
 * @param stack Empty for a service outside stacks, which counts as a stack of its own.
 */
export function accessLogId(serviceId: string, stack: string): string {
  const owner = stack === '' ? `service ${serviceId}` : `stack ${stack}`;
  return [owner, serviceId].map((text) => hash('sha256', text).slice(0, PART_CHARACTERS)).join('');
}

/** Returns the part of an ID that all access logs of a stack share. */
export const stackOfAccessLog = (id: string): string => id.slice(0, PART_CHARACTERS);

export const isAccessLogId = (text: string): boolean => /^[0-9a-f]{64}$/.test(text);
