import { backupRequestSchema, backupStatusesSchema, backupStatusSchema } from '../../../contract/index.ts';
import { backupCancellation, backupRequest, backupStateOf, controlError } from '../../../control/index.ts';
import { newId, type Service } from '../../../model/index.ts';
import { backupStatuses, describeBackups } from '../../../status/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { readRequest } from '../../access/requests.ts';
import type { Exchange } from '../../http/exchange.ts';
import { type ApiResponse, json } from '../../http/response.ts';
import { route } from '../../http/route.ts';
import { findObject, findSubject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

const PATH = '/ruche/v1/services/{id}/backup';

export function backupOperations(ports: ApiPorts): readonly Operation[] {
  const { swarm } = ports;
  const describe = async (exchange: Exchange): Promise<ApiResponse> => {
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
  return [
    {
      id: 'listBackups',
      summary: 'List the services that have backups, with the result of the last one',
      response: backupStatusesSchema,
      route: route('GET /ruche/v1/backups', 'backupRecord', 'list', async ({ signal, identity }) => {
        const view = await consistentView(swarm, signal);
        return json(backupStatuses(view, requireManager(swarm).storeNow(), identity?.permissions));
      }),
    },
    {
      id: 'getBackup',
      summary: "Get the state of a service's backups",
      response: backupStatusSchema,
      route: route(`GET ${PATH}`, 'service', 'read', describe),
    },
    {
      id: 'startBackup',
      summary: 'Ask the leader to back up a service now. It has ended when ServedRequest is the ID in PendingRequest.',
      request: backupRequestSchema,
      response: backupStatusSchema,
      route: route(`POST ${PATH}`, 'service', 'update', async (exchange) => {
        const { CopiesFiles = false } = await readRequest(exchange, backupRequestSchema);
        const request = { ID: newId(ports.random), CopiesFiles };
        await change(exchange, (view, service, now) => backupRequest(view, service, request, now));
        return describe(exchange);
      }),
    },
    {
      id: 'cancelBackup',
      summary: 'Cancel a requested backup',
      response: backupStatusSchema,
      route: route(`POST ${PATH}/cancel`, 'service', 'update', async (exchange) => {
        await change(exchange, backupCancellation);
        return describe(exchange);
      }),
    },
  ];
}
