/** The requests and responses for images without a registry, and for the cluster's registry credentials. */

import * as Type from 'typebox';
import { CREDENTIAL_HELPER_NAME, type ImageDescription, STACK_NAME } from '../model/index.ts';
import { emptySchema, flag, list, text } from './fields.ts';
import type { Operations } from './operation.ts';

/** More platforms than any real image has. */
const MAX_PLATFORMS = 16;
const MAX_SECRET_CHARACTERS = 16_384;

const stackName = Type.Optional(Type.String({ pattern: STACK_NAME.source, description: 'a stack name' }));
const managerNames = Type.Array(Type.String(), { description: 'The available managers that have a copy.' });

const catalogImage = Type.Object(
  {
    Name: text('The uploaded name, or the name by which services refer to the image.'),
    Stack: stackName,
    Origin: Type.Unsafe<'upload' | 'node'>({
      type: 'string',
      enum: ['upload', 'node'],
      description: 'Whether a client uploaded the image, or it was built or loaded on a node.',
    }),
    ID: text('The image ID.'),
    Platform: Type.Optional(Type.String()),
    SizeBytes: Type.Optional(Type.Integer({ description: 'The size of the uncompressed layers.' })),
    HasOtherGrants: Type.Optional(
      Type.Boolean({
        description:
          "In a list, set if the upload may run only with its user's privileges, and those are not the caller's.",
      }),
    ),
    Copies: managerNames,
    Failures: Type.Array(Type.Object({ Node: Type.String(), Reason: Type.String() })),
    Services: Type.Array(Type.String(), { description: 'The services that need the image, now or for a rollback.' }),
  },
  { title: 'CatalogImage' },
);
export type CatalogImage = Type.Static<typeof catalogImage>;
const catalogImagesSchema = Type.Array(catalogImage);

const uploadRequestSchema = Type.Object(
  {
    Name: Type.String({ maxLength: 400, description: 'an image name with an optional tag' }),
    Stack: stackName,
    Configs: Type.Array(Type.String({ description: 'an image configuration in base64' }), {
      minItems: 1,
      maxItems: MAX_PLATFORMS,
      description: `1 to ${MAX_PLATFORMS} image configurations, one for each platform`,
    }),
  },
  // A misspelled `Stack` must not result in a name for all stacks.
  { title: 'UploadRequest', additionalProperties: false, description: 'an object with only Name, Stack and Configs' },
);
export type UploadRequest = Type.Static<typeof uploadRequestSchema>;

const uploadResponseSchema = Type.Object(
  {
    Missing: Type.Array(Type.String(), {
      description:
        'The diff IDs of the layers to send before repeating the request. If there is none, the name is stored.',
    }),
    Images: catalogImagesSchema,
  },
  { title: 'UploadResponse' },
);
export type UploadResponse = Type.Static<typeof uploadResponseSchema>;

const registryLoginRequestSchema = Type.Object(
  {
    Registry: Type.String({ maxLength: 400, description: 'a host name with an optional port' }),
    Stack: stackName,
    Username: Type.Optional(Type.String({ minLength: 1, maxLength: 256, description: '1 to 256 characters' })),
    Password: Type.Optional(
      Type.String({
        minLength: 1,
        maxLength: MAX_SECRET_CHARACTERS,
        description: `1 to ${MAX_SECRET_CHARACTERS} characters`,
      }),
    ),
    Helper: Type.Optional(
      Type.String({ pattern: CREDENTIAL_HELPER_NAME.source, description: 'the name after docker-credential-' }),
    ),
    Verify: Type.Optional(Type.Boolean({ description: 'false to store the credentials without trying them' })),
  },
  {
    title: 'RegistryLoginRequest',
    additionalProperties: false,
    description: 'an object with only Registry, Stack, Username, Password, Helper and Verify',
  },
);
export type RegistryLoginRequest = Type.Static<typeof registryLoginRequestSchema>;

const registryLoginSchema = Type.Object(
  {
    Registry: Type.String(),
    Stack: stackName,
    Username: Type.String(),
    Helper: Type.Optional(text('The credential helper that refreshes the credentials.')),
    UpdatedAt: Type.String({ format: 'date-time' }),
    Problem: Type.Optional(text('Why the last refresh failed.')),
  },
  { title: 'RegistryLogin' },
);
export type RegistryLoginInfo = Type.Static<typeof registryLoginSchema>;

/** The outcome of `ImagesPort.addImages`: the diff IDs of the layers to send first, or the stored images. */
export type UploadProgress = { readonly missing: readonly string[] } | { readonly images: readonly ImageDescription[] };

const stackParameter = { stack: text('The stack. Without it, the request is about the whole cluster.') };

export const imageOperations = {
  'GET /images': {
    id: 'listImages',
    summary: 'List the images without a registry, and their copies',
    permission: ['imageUpload', 'list'],
    response: catalogImagesSchema,
  },
  'GET /base-images': {
    id: 'findBaseImage',
    summary: "Find the image without a registry that a name in FROM has for this manager's embedded builder",
    permission: ['image', 'read'],
    requiredQuery: { name: text('An image name with an optional tag.') },
    response: Type.Object({ ID: Type.Optional(text('The image ID. It is absent if no manager has such an image.')) }),
  },
  'POST /images': {
    id: 'uploadImage',
    summary: 'Give a name to one image for each platform, or find out which layers must be sent first',
    permission: ['imageUpload', 'create'],
    deadline: 'unbounded',
    query: {
      'background-copy': flag('With `true`, the response does not wait for a second manager to copy the images.'),
    },
    request: uploadRequestSchema,
    response: uploadResponseSchema,
  },
  'PUT /layers/{id}': {
    id: 'uploadLayer',
    summary: 'Send the layer with this diff ID as the body, which is a tar archive that may be compressed',
    permission: ['imageUpload', 'update'],
    deadline: 'unbounded',
    query: stackParameter,
    upload: 'application/octet-stream',
    response: emptySchema,
  },
  'DELETE /images': {
    id: 'removeImage',
    summary: 'Remove an uploaded name. Services keep the images that they need',
    permission: ['imageUpload', 'delete'],
    requiredQuery: { name: text('The uploaded name.') },
    query: stackParameter,
    response: emptySchema,
  },
  'GET /registries': {
    id: 'listRegistryLogins',
    summary: 'List the registry logins of the cluster and its stacks, without their secrets',
    permission: ['registryLogin', 'list'],
    response: list(registryLoginSchema),
  },
  'POST /registries': {
    id: 'loginToRegistry',
    summary: 'Verify and store registry credentials for the cluster or for one stack',
    permission: ['registryLogin', 'create'],
    request: registryLoginRequestSchema,
    response: registryLoginSchema,
  },
  'DELETE /registries/{id}': {
    id: 'logoutFromRegistry',
    summary: 'Remove the credentials for a registry',
    permission: ['registryLogin', 'delete'],
    query: stackParameter,
    response: emptySchema,
  },
} as const satisfies Operations;
