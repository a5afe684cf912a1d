import { STACK_LABEL } from '../access/grant.ts';
import type { ApiObject } from '../json/api-form.ts';
import type { Kind } from '../kind.ts';
import type { Network } from '../spec/network.ts';
import { INGRESS } from './task-template.ts';

export const networkKind: Kind<Network, 'role' | 'stack'> = {
  nameOf: (network) => network.Spec.Name,
  indexes: {
    role: ({ Spec }) => (Spec.Ingress === true ? INGRESS : undefined),
    stack: ({ Spec }) => Spec.Labels?.[STACK_LABEL],
  },
  present: presentNetwork,
  // Allocation does not change the version, but `docker network inspect` shows the subnets from then on.
  events: { isPublished: (before, after) => before.Allocated === undefined && after.Allocated !== undefined },
  countInMetrics: true,
};

/** The API minor version that added `EnableIPv4` to networks. */
const IPV4_FLAG_MINOR = 48;

/** Returns the API representation of a swarm network. The driver and subnets are empty until it is allocated. */
function presentNetwork(network: Network, apiMinor: number): ApiObject {
  const { Spec, Allocated } = network;
  const ipam = Allocated?.IPAM;
  return {
    Name: Spec.Name ?? '',
    Id: network.ID,
    Created: network.CreatedAt,
    Scope: 'swarm',
    Driver: Allocated === undefined ? '' : (Spec.Driver ?? ''),
    ...(apiMinor >= IPV4_FLAG_MINOR && { EnableIPv4: Spec.EnableIPv4 ?? true }),
    EnableIPv6: Spec.EnableIPv6 ?? false,
    IPAM: { Driver: ipam?.Driver ?? '', Options: ipam?.Options ?? null, Config: ipam?.Config ?? null },
    Internal: Spec.Internal ?? false,
    Attachable: Spec.Attachable ?? false,
    Ingress: Spec.Ingress ?? false,
    ConfigFrom: { Network: Spec.ConfigFrom?.Network ?? '' },
    ConfigOnly: false,
    Containers: {},
    Options: Allocated?.Options ?? null,
    Labels: Spec.Labels ?? null,
  };
}
