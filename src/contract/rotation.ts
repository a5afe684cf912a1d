import type * as Type from 'typebox';
import { rotationRequestSchema } from '../model/index.ts';
import { flag, integer, list, named, text } from './fields.ts';
import type { Operations } from './operation.ts';
import { warningProperties } from './warnings.ts';

const rotationResultSchema = named('RotationResult', {
  ID: text('The version that has the new content.'),
  Name: text(),
  Services: list(
    named('RotatedService', {
      ID: text(),
      Name: text(),
      IsJob: flag('A job is not run again.'),
      IsMounted: flag('False if only its routes use the secret, so that it keeps its tasks.'),
    }),
    'The services that get this version.',
  ),
  Operation: integer('The operation that updates them. The version is removed again if that is rolled back.'),
  ...warningProperties,
});
export type RotationResult = Type.Static<typeof rotationResultSchema>;

export const rotationOperations = {
  'POST /secrets/{id}/rotate': {
    id: 'rotateSecret',
    summary: 'Create the next version of a secret, and update the services that use an earlier one',
    permission: ['secret', 'update'],
    request: rotationRequestSchema,
    response: rotationResultSchema,
  },
  'POST /configs/{id}/rotate': {
    id: 'rotateConfig',
    summary: 'Create the next version of a config, and update the services that use an earlier one',
    permission: ['config', 'update'],
    request: rotationRequestSchema,
    response: rotationResultSchema,
  },
} as const satisfies Operations;
