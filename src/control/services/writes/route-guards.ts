import {
  describeExposure,
  type ExposedPort,
  exposedPorts,
  labelValue,
  type ServiceSpec,
} from '../../../model/index.ts';
import { controlError } from '../../errors.ts';

/**
 * Refuses a spec from Docker's API that starts to bypass the guard of a route through a published port. A bypass that the service
 * already has stays, so that scaling and restarts keep working. `ruche deploy` checks its files itself, because only they show
 * whether a port names the address 0.0.0.0.
 *
 * @throws {RucheError} `port-bypasses-route`
 */
export function checkRouteGuards(spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const keyOf = ({ port }: ExposedPort) => `${port.PublishedPort ?? 0} ${port.TargetPort}`;
  const existing = new Set(bypassesOf(before ?? {}).map(keyOf));
  const added = bypassesOf(spec).find((bypass) => !existing.has(keyOf(bypass)));
  if (added === undefined) return;
  throw controlError('port-bypasses-route', { exposure: describeExposure(added), port: added.port.TargetPort ?? 0 });
}

function bypassesOf(spec: ServiceSpec): ExposedPort[] {
  const allowed = labelValue(spec, 'ruche.ports.unguarded') ?? [];
  const isAllowed = (port = 0) => allowed.some(({ first, last }) => first <= port && port <= last);
  return exposedPorts(spec).filter(({ port, exposure }) => exposure.kind === 'route' && !isAllowed(port.TargetPort));
}
