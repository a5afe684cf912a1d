/** The requests and responses for the destinations of notifications. */
import * as Type from 'typebox';
import { DESTINATION_NAME, destinationFormats, STACK_NAME } from '../model/index.ts';
import { emptySchema, integer, list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const optional = Type.Optional;
const format = Type.Unsafe<(typeof destinationFormats)[number]>({
  ...oneOf(...destinationFormats),
  description: `one of ${destinationFormats.join(', ')}`,
});

const destinationRequestSchema = Type.Object(
  {
    Name: Type.String({
      pattern: DESTINATION_NAME.source,
      description: 'a name of up to 63 letters, digits, dots, hyphens and underscores',
    }),
    URL: Type.String({ maxLength: 2_048, description: 'a URL of up to 2,048 characters' }),
    Format: optional(format),
    Stacks: optional(
      Type.Array(Type.String({ pattern: STACK_NAME.source, description: 'a stack name' }), {
        maxItems: 100,
        description: 'a list of up to 100 stack names',
      }),
    ),
    // The name becomes part of an HTTP header and of text in which chat programs interpret markup.
    ClusterName: optional(
      Type.String({
        pattern: '^[a-zA-Z0-9][a-zA-Z0-9 ._-]{0,39}$',
        description: 'a name of up to 40 letters, digits, spaces, dots, hyphens and underscores',
      }),
    ),
    IntervalSeconds: optional(Type.Integer({ minimum: 10, maximum: 86_400, description: '10 to 86,400 seconds' })),
    Replace: optional(Type.Boolean()),
  },
  {
    title: 'DestinationRequest',
    // A misspelled `Stacks` must not result in a destination for all stacks.
    additionalProperties: false,
    description: 'an object with only Name, URL, Format, Stacks, ClusterName, IntervalSeconds and Replace',
  },
);
export type DestinationRequest = Type.Static<typeof destinationRequestSchema>;

const destinationSchema = named('Destination', {
  Name: text(),
  Format: format,
  MaskedURL: text('The URL without its secret parts.'),
  Stacks: list(text(), 'The stacks whose events are sent. If it is empty, all events are sent.'),
  ClusterName: optional(text('What messages call the cluster.')),
  IntervalSeconds: optional(integer('The interval of a heartbeat.')),
  State: oneOf('unused', 'ok', 'failing'),
  Failure: optional(Type.Object({ Reason: text(), Since: time() })),
  DeliveredAt: optional(time('When the last notification was delivered. A heartbeat does not have it.')),
  OpenProblems: integer('The number of problems whose start has been sent or queued, and whose end has not.'),
  QueuedEvents: integer('The number of events that have not been delivered yet.'),
});
export type DestinationInfo = Type.Static<typeof destinationSchema>;
export const destinationsSchema = list(destinationSchema);

const destinationTestSchema = named('DestinationTest', { Node: text('The manager that sent the request.') });
export type DestinationTest = Type.Static<typeof destinationTestSchema>;

export const notificationOperations = {
  'GET /destinations': {
    id: 'listDestinations',
    summary: 'List the destinations of notifications, without their URLs',
    permission: ['destination', 'list'],
    response: destinationsSchema,
  },
  'POST /destinations': {
    id: 'addDestination',
    summary: 'Add or replace a destination of notifications or heartbeats',
    permission: ['destination', 'create'],
    request: destinationRequestSchema,
    response: destinationSchema,
  },
  'POST /destinations/{id}/test': {
    id: 'testDestination',
    summary: 'Send a test message or a heartbeat from this manager, and wait for the response',
    permission: ['destination', 'update'],
    response: destinationTestSchema,
  },
  'DELETE /destinations/{id}': {
    id: 'removeDestination',
    summary: 'Remove a destination and its unsent notifications',
    permission: ['destination', 'delete'],
    response: emptySchema,
  },
} as const satisfies Operations;
