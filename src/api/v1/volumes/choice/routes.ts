import { formatList, RucheError } from '../../../../base/index.ts';
import { findStackData } from '../../../../contract/index.ts';
import { visibleView } from '../../../../control/index.ts';
import { advise, clockOffsetMs, parseInstant } from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { json } from '../../../http/response.ts';
import { consistentView, requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import type { Handlers } from '../../handlers.ts';
import { listLocalSnapshots } from '../local-snapshots.ts';
import { listRecords } from '../records.ts';
import { visibleSnapshots } from '../restores.ts';
import { chooseById } from './by-id.ts';
import { chooseByTime, requireRecent } from './by-time.ts';
import type { SnapshotCatalog } from './catalog.ts';
import { withDumpsForStack } from './other-stack.ts';
import { chooseStackState } from './stack-state.ts';

export function snapshotChoiceHandlers(ports: ApiPorts) {
  return {
    'GET /snapshot-choice': async (exchange) => {
      const catalog = await openCatalog(ports, exchange);
      const { queryParams: query } = exchange;
      const [stack, name, at] = (['stack', 'name', 'at'] as const).map((key) => query.get(key) ?? undefined);
      const request = { stack, name, at, ids: query.getAll('snapshot'), use: query.get('use') ?? 'restore' };
      try {
        const choice = await chooseSnapshots(catalog, request);
        const target = query.get('target');
        // A snapshot that is named by its ID stays. Only an operator may learn whether a stack has the same passwords.
        const isAdapted =
          target !== null &&
          request.ids.every((id) => id === 'latest') &&
          exchange.identity?.permissions.operates(target) !== false;
        const Steps = isAdapted
          ? await withDumpsForStack(await consistentView(ports.swarm, exchange.signal), catalog, choice.Steps, target)
          : choice.Steps;
        return json({ ...choice, Steps, Notes: [...catalog.notes] });
      } catch (error) {
        // The missing snapshot may be in a place that could not be searched.
        if (!(error instanceof RucheError) || error.kind !== 'invalid' || catalog.notes.size === 0) throw error;
        throw invalid(`${formatList([...catalog.notes])}; ${error.message}`);
      }
    },
  } satisfies Handlers;
}

interface ChoiceRequest {
  readonly stack: string | undefined;
  readonly name: string | undefined;
  readonly at: string | undefined;
  readonly ids: readonly string[];
  readonly use: string;
}

export async function chooseSnapshots(catalog: SnapshotCatalog, { stack, name, at, ids, use }: ChoiceRequest) {
  if (!['restore', 'load', 'export'].includes(use)) throw invalid('use must be restore, load or export');
  if (at === undefined) {
    if (ids.length === 0) throw invalid('choose by a time or by the ID of a snapshot');
    return { Steps: [await chooseById(catalog, name, ids, use)], Warnings: [], IsStack: false };
  }
  if (parseInstant(at) === undefined) throw invalid('at must be a time in RFC 3339 format');
  const data = stack === undefined ? undefined : findStackData(stack, catalog.services, catalog.records);
  const ofName = async () => {
    if (name !== undefined) return { steps: [await chooseByTime(catalog, name, at)], warnings: [] };
    if (stack === undefined) throw invalid('--at needs the name of a volume or a service');
    throw invalid(
      advise`the stack ${stack} has no data that you can access; if it was removed, run: ${{ Kind: 'restore-stack', Stack: stack }}`,
    );
  };
  const { steps, warnings } = data === undefined ? await ofName() : await chooseStackState(catalog, data, at);
  if (use !== 'export') requireRecent(steps.flat(), at);
  return { Steps: steps, Warnings: warnings, IsStack: data !== undefined };
}

export async function openCatalog(ports: ApiPorts, exchange: Exchange): Promise<SnapshotCatalog> {
  const view = await consistentView(ports.swarm, exchange.signal);
  const permissions = exchange.identity?.permissions;
  const notes = new Set<string>();
  const listLocal = async () => {
    const listing = await listLocalSnapshots(ports, exchange);
    for (const { Hostname, Reason } of listing.Missing)
      notes.add(`the snapshots on ${Hostname} are not listed: ${Reason}`);
    return listing;
  };
  let local: ReturnType<SnapshotCatalog['local']> | undefined;
  let backups: ReturnType<SnapshotCatalog['backups']> | undefined;
  return {
    nowMs: requireManager(ports.swarm).storeNow() + clockOffsetMs(view),
    records: listRecords(view, permissions),
    services: [...visibleView(view, permissions).list('service')],
    notes,
    local: () => (local ??= listLocal()),
    backups: () => (backups ??= visibleSnapshots(ports, exchange)),
  };
}
