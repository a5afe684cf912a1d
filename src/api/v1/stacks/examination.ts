/** The RPC with which a manager queries a node for the responses of its tasks, and for the recent requests of its proxy. */
import * as Type from 'typebox';
import {
  MAX_COMPARED_PORTS,
  MAX_PROBE_MESSAGE,
  MAX_REMEMBERED_OUTCOMES,
  MAX_REMEMBERED_REQUESTS,
  MAX_ROUTES_PER_SERVICE,
  type NodeExamination,
  type NodeQuery,
} from '../../../model/index.ts';
import { matching, type NodeMethod, nodeReason } from '../../../rpc/index.ts';
import { nodeRoute } from '../../http/node-route.ts';
import type { Route } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';

const reason = Type.String({ maxLength: MAX_PROBE_MESSAGE });
const ages = Type.Array(Type.Integer({ minimum: 0 }), { maxItems: MAX_REMEMBERED_OUTCOMES });
/** A database is also examined on its usual port. */
const ports = Type.Array(Type.Integer({ minimum: 1, maximum: 65_535 }), { maxItems: MAX_COMPARED_PORTS + 1 });

const taskSchema = Type.Object({
  hasHealthCheck: Type.Boolean(),
  isListening: Type.Boolean(),
  isSilent: Type.Optional(Type.Boolean()),
  openPorts: ports,
  singleAddressPorts: ports,
  responses: Type.Array(Type.Union([Type.Integer({ minimum: 100, maximum: 599 }), reason]), {
    maxItems: MAX_ROUTES_PER_SERVICE + MAX_COMPARED_PORTS,
  }),
  readinessStatus: Type.Optional(Type.Integer({ minimum: 100, maximum: 599 })),
});

const historySchema = Type.Object({
  key: Type.String({ pattern: '^[0-9a-f]{8}$' }),
  successAgesMs: ages,
  errorAgesMs: ages,
  missAgesMs: ages,
  isUnavailable: Type.Boolean(),
});

const examinationSchema = Type.Object({
  tasks: Type.Array(Type.Union([taskSchema, reason])),
  traffic: Type.Array(
    Type.Object({
      serviceId: Type.String(),
      route: Type.String(),
      requests: Type.Array(historySchema, { maxItems: MAX_REMEMBERED_REQUESTS }),
    }),
  ),
});

export const examinationMethod: NodeMethod<NodeQuery, NodeExamination> = {
  endpoint: 'POST /ruche/v1/examination',
  // The caller has a shorter deadline, which depends on its query.
  responseTimeoutMs: 60_000,
  decode(value, { tasks, trafficOf }) {
    const response = matching(examinationSchema)(value);
    if (response?.tasks.length !== tasks.length) return undefined;
    if (response.traffic.length > trafficOf.length * MAX_ROUTES_PER_SERVICE) return undefined;
    // The texts reach the store and the user's terminal.
    const sanitize = <T>(result: T | string) => (typeof result === 'string' ? nodeReason(result) : result);
    const sanitized = response.tasks.map((task) =>
      typeof task === 'string' ? nodeReason(task) : { ...task, responses: task.responses.map(sanitize) },
    );
    return { tasks: sanitized, traffic: response.traffic };
  },
};

export function examinationRoutes({ examiner }: ApiPorts): readonly Route[] {
  return examiner === undefined ? [] : [nodeRoute(examinationMethod, (query) => examiner.examineLocally(query))];
}
