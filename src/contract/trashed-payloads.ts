import * as Type from 'typebox';
import { list, named, oneOf, text, time } from './fields.ts';
import type { Operations } from './operation.ts';

const trashedPayloadSchema = named('TrashedPayload', {
  Kind: oneOf('secret', 'config'),
  ID: text(),
  Name: text(),
  Stack: Type.Optional(text()),
  RemovedAt: time(),
  ExpiresAt: Type.Optional(time('It is absent while a stack or a rotation needs the object.')),
});
export type TrashedPayload = Type.Static<typeof trashedPayloadSchema>;

export const trashedPayloadOperations = {
  'GET /trashed-payloads': {
    id: 'listTrashedPayloads',
    summary: 'List the removed secrets and configs that can be restored, oldest first',
    permission: ['secret', 'list'],
    response: list(trashedPayloadSchema),
  },
  'POST /trashed-payloads/{id}/restore': {
    id: 'restorePayload',
    summary: 'Bring a removed secret or config back',
    permission: ['secret', 'update'],
    response: trashedPayloadSchema,
  },
} as const satisfies Operations;
