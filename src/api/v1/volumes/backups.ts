import { assert } from '../../../base/index.ts';
import {
  backupCancellation,
  backupRequest,
  backupStateOf,
  controlError,
  NO_BUILT_IN_DUMP,
  servicesToBackUp,
  stackOf,
  stateBackupRequest,
  withDump,
} from '../../../control/index.ts';
import { CLUSTER_BACKUP, COMMAND, hasDump, newId, type Service } from '../../../model/index.ts';
import { backupStatuses, describeBackups } from '../../../status/index.ts';
import { stackCountsFor, type Transaction, type View } from '../../../store/index.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject, findSubject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

export function backupHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  const describe = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    const { ID } = findObject(view, 'service', exchange.subject?.id ?? exchange.param('id'));
    const state = backupStateOf(view, ID);
    if (state === undefined) throw controlError('object-not-found', { object: 'service', id: ID });
    return json(describeBackups(view, state, requireManager(swarm).storeNow()));
  };
  const change = (exchange: Exchange, build: (view: View, service: Service, now: number) => Transaction) =>
    commit(swarm, exchange.signal, 'the backup', (view, now) =>
      build(view, findSubject(view, 'service', exchange), now),
    );
  return {
    'GET /backups': async ({ signal, identity }) => {
      const view = await consistentView(swarm, signal);
      return json(backupStatuses(view, requireManager(swarm).storeNow(), identity?.permissions));
    },
    'POST /backups': async ({ signal }) => {
      const services = servicesToBackUp(await consistentView(swarm, signal));
      return json(await requestWithState(ports, services, signal));
    },
    'POST /backups/state': async ({ signal }) => {
      const [status] = await requestWithState(ports, [], signal);
      assert(status !== undefined, 'the cluster state is always a subject of backups');
      return json(status);
    },
    'GET /services/{id}/backup': describe,
    'POST /services/{id}/backup': async (exchange, { CopiesFiles = false, WithDump, AcceptsSize }) => {
      if (CopiesFiles && WithDump) throw invalid('CopiesFiles and WithDump exclude each other');
      const request = {
        ID: newId(ports.random),
        CopiesFiles,
        ...(WithDump && { WithDump }),
        ...(AcceptsSize && { AcceptsSize }),
      };
      await change(exchange, (view, service, now) => {
        // The repository never expires the last snapshots of a volume, so they would outlast the preview.
        if (!stackCountsFor(view, stackOf(service), 'backups'))
          throw controlError('preview-refused', {
            reason: `a preview has no backups; to save its data, use "${COMMAND.volumeExport}"`,
          });
        if (WithDump && !hasDump(withDump(service).Spec)) throw invalid(NO_BUILT_IN_DUMP);
        return backupRequest(view, service, request, now);
      });
      return describe(exchange);
    },
    'POST /services/{id}/backup/cancel': async (exchange) => {
      await change(exchange, backupCancellation);
      return describe(exchange);
    },
  } satisfies Handlers;
}

/** The requests share an ID, so the backup of the cluster state waits for the others. One that is pending already is kept. */
async function requestWithState({ swarm, random }: ApiPorts, services: readonly Service[], signal: AbortSignal) {
  const ID = newId(random);
  const request = (service: Service) =>
    commit(swarm, signal, 'the backup', (view, now) =>
      backupStateOf(view, service.ID)?.pendingRequest === undefined
        ? backupRequest(view, service, { ID, CopiesFiles: false }, now)
        : { preconditions: [], changes: [] },
    );
  await Promise.all(services.map(request));
  await commit(swarm, signal, 'the backup', (view, now) => stateBackupRequest(view, ID, now));
  const view = await consistentView(swarm, signal);
  const subjects = [...services.map((service) => service.ID), CLUSTER_BACKUP];
  const states = subjects.flatMap((subject) => backupStateOf(view, subject) ?? []);
  return states.map((state) => describeBackups(view, state, requireManager(swarm).storeNow()));
}
