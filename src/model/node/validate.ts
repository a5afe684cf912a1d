import { assert } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { canonical } from '../json/canonical.ts';
import { type NodeSpec, nodeSpecSchema } from './node.ts';

/** A node's spec as it is stored; an update needs the whole of it. */
export function acceptNodeSpec(sent: NodeSpec): NodeSpec {
  const role: string = sent.Role ?? '';
  if (!['worker', 'manager'].includes(role.toLowerCase())) throw modelError('node-role-invalid', { value: role });
  const availability: string = sent.Availability ?? '';
  if (!isAvailability(availability)) throw modelError('node-availability-invalid', { value: availability });
  return canonicalNodeSpec(sent);
}

export function isAvailability(word: string): boolean {
  return ['active', 'pause', 'drain'].includes(word.toLowerCase());
}

export function canonicalNodeSpec(spec: NodeSpec): NodeSpec {
  return canonical(nodeSpecSchema, {
    ...spec,
    // Swarm compares these words without case; `checkNodeSpec` refused all others.
    ...(spec.Role && { Role: spec.Role.toLowerCase() === 'manager' ? 'manager' : 'worker' }),
    ...(spec.Availability && { Availability: availabilityOf(spec.Availability) }),
  });
}

function availabilityOf(word: string): 'active' | 'pause' | 'drain' {
  const found = (['active', 'pause', 'drain'] as const).find((known) => known === word.toLowerCase());
  assert(found !== undefined, 'an availability was checked', { word });
  return found;
}
