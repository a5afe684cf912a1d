/** Selects the access logs of a search. They belong to no task, so the manager derives them from the services that the caller sees. */

import { stackOf } from '../../../control/index.ts';
import { accessLogId } from '../../../engine/index.ts';
import {
  advise,
  type Explanation,
  fixedTimestampOf,
  hasHttpRoutes,
  isIngressNode,
  type NodeId,
  parseInstant,
  proxySettings,
  type Service,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { NodeLog } from './select.ts';

/** A request reaches its log well within this time. */
const LOGGING_DELAY_MS = 1_000;

function servicesNamed(view: View, names: readonly string[]): Service[] {
  return names.flatMap((name) => view.byName('service', name).filter(({ Spec }) => Spec.Name === name));
}

/** @throws {RucheError} If the proxies log no request of these services. */
export function checkAccessLogs(visible: View, names: readonly string[]): void {
  const invalid = (reason: Explanation) => apiError('log-search-invalid', { reason });
  const settings = proxySettings(visible.cluster()?.Spec);
  if (settings === undefined || settings.AccessLog === 'off')
    throw invalid(advise`no requests are logged until an administrator runs "${{ Kind: 'enable-access-log' }}"`);
  const services = servicesNamed(visible, names);
  if (services.length > 0 && !services.some(({ Spec }) => hasHttpRoutes(Spec.Labels)))
    throw invalid('only services with HTTP routes have access logs');
}

/** Only ingress nodes count, so another worker cannot add lines. */
export function accessLogsOf(visible: View, nodeId: NodeId, names: readonly string[]): NodeLog[] {
  const node = visible.get('node', nodeId);
  if (node === undefined || !isIngressNode(visible.cluster()?.Spec, node)) return [];
  const routed = servicesNamed(visible, names).filter(({ Spec }) => hasHttpRoutes(Spec.Labels));
  return routed.map((service) => ({
    nodeId,
    containerId: accessLogId(service.ID, stackOf(service) ?? ''),
    taskId: '',
    slot: 0,
    serviceId: service.ID,
    serviceName: service.Spec.Name ?? '',
    createdAt: fixedTimestampOf(0),
  }));
}

/** Returns the time up to which the access logs of a node are complete, from the time on that node. */
export function loggedUntil(now: string): string {
  return fixedTimestampOf((parseInstant(now) ?? 0) - LOGGING_DELAY_MS);
}
