import { assert } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { PUBLIC_ADDRESS_LABEL } from '../ingress/dns-zone.ts';
import { canonical } from '../json/canonical.ts';
import { publicAddressesType } from '../labels/ingress-value-types.ts';
import { type NodeSpec, nodeSpecSchema } from '../node/node.ts';

/** Validates a node spec and returns it in its stored form. An update must contain the complete spec. */
export function acceptNodeSpec(requested: NodeSpec): NodeSpec {
  const role: string = requested.Role ?? '';
  if (!['worker', 'manager'].includes(role.toLowerCase())) throw modelError('node-role-invalid', { value: role });
  const availability: string = requested.Availability ?? '';
  if (!isAvailability(availability)) throw modelError('node-availability-invalid', { value: availability });
  const addresses = requested.Labels?.[PUBLIC_ADDRESS_LABEL];
  if (addresses !== undefined && publicAddressesType.parse(addresses) === undefined)
    throw modelError('spec-unusable', {
      reason: `the label ${PUBLIC_ADDRESS_LABEL} must be ${publicAddressesType.expected}`,
    });
  return canonicalNodeSpec(requested);
}

export function isAvailability(value: string): boolean {
  return ['active', 'pause', 'drain'].includes(value.toLowerCase());
}

export function canonicalNodeSpec(spec: NodeSpec): NodeSpec {
  return canonical(nodeSpecSchema, {
    ...spec,
    // Swarm compares these values case-insensitively. `acceptNodeSpec` has already rejected invalid ones.
    ...(spec.Role && { Role: spec.Role.toLowerCase() === 'manager' ? 'manager' : 'worker' }),
    ...(spec.Availability && { Availability: normalizeAvailability(spec.Availability) }),
  });
}

function normalizeAvailability(value: string): 'active' | 'pause' | 'drain' {
  const found = (['active', 'pause', 'drain'] as const).find((candidate) => candidate === value.toLowerCase());
  assert(found !== undefined, 'the availability has been validated', { value });
  return found;
}
