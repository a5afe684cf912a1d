import * as Type from 'typebox';
import { flag, integer, JSON_LINES, list, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const lineSchema = Type.Object(
  {
    Type: Type.Literal('line'),
    Time: text("The time by the node's clock, in UTC with nine fractional digits."),
    ServiceID: text('Services that have had the same name have different IDs.'),
    TaskID: text('Empty in an access log.'),
    Task: text('The name of the service, followed by the slot if the task has one, such as web.1.'),
    Node: text('The name of the node.'),
    Stream: Type.Unsafe<'stdout' | 'stderr'>({ type: 'string', enum: ['stdout', 'stderr'] }),
    Text: text('The line without its ending. It can contain control characters. Invalid UTF-8 becomes U+FFFD.'),
  },
  { title: 'LogLine' },
);
export type FoundLine = Type.Static<typeof lineSchema>;

const logMessageSchema = Type.Union(
  [
    lineSchema,
    Type.Object(
      {
        Type: Type.Literal('missing'),
        Node: Type.Optional(Type.String()),
        Error: Type.String(),
        Before: Type.Optional(text('Set if the lines are permanently lost. Only lines before this time are affected.')),
      },
      { title: 'LogsMissing', description: 'Some lines may be missing. The response continues.' },
    ),
    Type.Object(
      { Type: Type.Literal('resumed'), Node: Type.String() },
      { title: 'LogsResumed', description: 'A node that was missing is followed again.' },
    ),
    Type.Object(
      { Type: Type.Literal('end'), Time: text('The lines before this time count as existing.') },
      {
        title: 'LogsEnd',
        description:
          'All existing lines have been sent. Without follow, this is the last message of a complete response.',
      },
    ),
  ],
  { title: 'LogMessage' },
);
export type LogMessage = Type.Static<typeof logMessageSchema>;

export const MAX_TAIL_LINES = 10_000;
export const MAX_PATTERN_CHARACTERS = 1_000;

export const logOperations = {
  'GET /logs': {
    id: 'searchLogs',
    summary: 'Search the logs of the current and past tasks of services',
    permission: ['service', 'logs'],
    deadline: 'unbounded',
    requiredQuery: { service: list(text(), 'The name or ID of a service, or the name of a removed one.') },
    query: {
      task: text('Selects the task whose ID starts with this text.'),
      since: time('Selects lines from this RFC 3339 time on.'),
      until: time('Selects lines before this RFC 3339 time.'),
      grep: text(`A JavaScript regular expression of up to ${MAX_PATTERN_CHARACTERS} characters.`),
      ignoreCase: flag('If true, grep ignores the case of letters.'),
      previous: flag("If true, selects each replica's most recent task that has ended."),
      access: flag(
        'If true, selects the requests to the HTTP routes of the services, instead of the output of their tasks.',
      ),
      tail: integer(`Selects the last matching lines, up to ${MAX_TAIL_LINES}.`),
      follow: flag('If true, new lines follow the message of type end.'),
    },
    response: logMessageSchema,
    contentType: JSON_LINES,
  },
} as const satisfies Operations;
