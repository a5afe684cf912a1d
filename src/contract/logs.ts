import * as Type from 'typebox';

const text = (description: string) => Type.String({ description });

const lineSchema = Type.Object(
  {
    Type: Type.Literal('line'),
    Time: text("The time by the node's clock, in UTC with nine fractional digits."),
    ServiceID: text('Services that have had the same name have different IDs.'),
    TaskID: Type.String(),
    Task: text('The name of the service, followed by the slot if the task has one, such as web.1.'),
    Node: text('The name of the node.'),
    Stream: Type.Unsafe<'stdout' | 'stderr'>({ type: 'string', enum: ['stdout', 'stderr'] }),
    Text: text('The line without its ending. It can contain control characters. Invalid UTF-8 becomes U+FFFD.'),
  },
  { title: 'LogLine' },
);
export type FoundLine = Type.Static<typeof lineSchema>;

export const logMessageSchema = Type.Union(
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
