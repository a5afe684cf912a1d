import {
  describeExposure,
  type ExposedPort,
  exposedPorts,
  labelValue,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';

/**
 * Finds the published ports that start to bypass the guard of a route. A bypass that the service already has stays, so
 * that scaling and restarts keep working.
 */
export function portsBypassingRoutes({ live, spec }: ProposedWrite): Violation[] {
  const keyOf = ({ port }: ExposedPort) => `${port.PublishedPort ?? 0} ${port.TargetPort}`;
  const existing = new Set(bypassesOf(live?.Spec ?? {}).map(keyOf));
  const added = bypassesOf(spec).filter((bypass) => !existing.has(keyOf(bypass)));
  return added.map((bypass) => ({
    code: 'setting',
    problem: `${describeExposure(bypass)}; remove the port, or to publish it anyway, add the service label ruche.ports.unguarded=${bypass.port.TargetPort}`,
  }));
}

function bypassesOf(spec: ServiceSpec): ExposedPort[] {
  const allowed = labelValue(spec, 'ruche.ports.unguarded') ?? [];
  const isAllowed = (port = 0) => allowed.some(({ first, last }) => first <= port && port <= last);
  return exposedPorts(spec).filter(({ port, exposure }) => exposure.kind === 'route' && !isAllowed(port.TargetPort));
}
