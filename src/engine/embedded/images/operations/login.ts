import { readDocument } from '../documents/json.ts';
import { authConfigSchema, credentialsIn } from '../registry/credentials.ts';
import { type LoginParts, login } from '../registry/login.ts';

/** The answer of `POST /auth`. */
export interface LoginAnswer {
  readonly Status: string;
  /** Stands for the password from then on; empty where the registry gives none. */
  readonly IdentityToken: string;
}

/** Checks the credentials in a document of the Engine API's type AuthConfig at the registry that it names. */
export async function answerLogin(document: object, parts: Omit<LoginParts, 'credentials'>): Promise<LoginAnswer> {
  const fields = readDocument(authConfigSchema, document, 'the body');
  const credentials = credentialsIn(fields);
  const identityToken = await login(fields.serveraddress ?? '', { ...parts, credentials });
  return { Status: 'Login Succeeded', IdentityToken: identityToken ?? '' };
}
