import * as Type from 'typebox';
import { integer, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = (description: string) => Type.Optional(text(description));

export const auditResults = ['success', 'failure', 'denied', 'started'] as const;

const recordSchema = Type.Object(
  {
    Time: Type.String({ format: 'date-time' }),
    User: optional('The user, the existing user that a failed login names, or the subject of a TLS client.'),
    Job: optional('The CI job that acted as the user.'),
    Via: text('The kind of connection: https, socket, mounted-socket, read-only-socket, tls or tcp.'),
    Credential: optional("The ID of the user's token, certificate or session."),
    Address: optional("The client's IP address, or the node that passed the request on."),
    Action: text('A resource and a verb, such as service.update, or login or logout.'),
    Request: text('The method and the path pattern.'),
    Object: optional('The name of the object.'),
    ObjectID: optional('The ID of the object, which distinguishes it from others that have had the same name.'),
    Details: Type.Optional(Type.Record(Type.String(), Type.String())),
    Result: Type.Unsafe<(typeof auditResults)[number]>({ type: 'string', enum: auditResults }),
    Status: Type.Integer({ description: 'The HTTP status.' }),
    Reason: optional('Why the request was denied.'),
    Count: Type.Optional(Type.Integer({ description: 'The number of similar requests, of which this is the last.' })),
    Node: optional('The node that stores the record. It is present in responses.'),
  },
  { title: 'AuditRecord' },
);
export type AuditRecord = Type.Static<typeof recordSchema>;

export const auditReportSchema = Type.Object(
  {
    Records: Type.Array(recordSchema, { description: 'The newest matching records, oldest first.' }),
    Missing: Type.Array(Type.Object({ Node: Type.String(), Error: text('Why its records could not be read.') })),
  },
  { title: 'AuditReport' },
);
export type AuditReport = Type.Static<typeof auditReportSchema>;

export const auditLimit = { default: 100, maximum: 5_000 };

export const auditOperations = {
  'GET /audit': {
    id: 'getAudit',
    summary: 'Get the audit records of all managers',
    permission: ['audit', 'list'],
    query: {
      since: time('Selects records from this RFC 3339 time on.'),
      until: time('Selects records up to this RFC 3339 time.'),
      user: text('The name of a user.'),
      action: text('An action such as service.update, or only its resource or verb.'),
      object: text("The start of an object's name."),
      result: text(`One of: ${auditResults.join(', ')}.`),
      node: text('Reads the records of this node instead. It can be a worker.'),
      limit: integer(`The number of records, up to ${auditLimit.maximum}. The default is ${auditLimit.default}.`),
    },
    response: auditReportSchema,
  },
} as const satisfies Operations;
