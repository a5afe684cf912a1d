import { useState } from 'react';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { formatScope } from '../../src/model/access/format-scope.ts';
import { Action, Confirm } from '../components/action.tsx';
import {
  Ago,
  Card,
  Command,
  Failure,
  Loading,
  NameLink,
  Notice,
  Page,
  Search,
  Table,
  useMatcher,
} from '../components/basics.tsx';
import { Checkbox, Field, Select } from '../components/fields.tsx';
import { CREDENTIALS, refresh, send, USERS, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { byName, count, dateTime, quote, sentence } from '../data/format.ts';
import { currentSession } from '../data/session.ts';
import type { CredentialInfo, UserInfo } from '../data/types.ts';

const tokenDenials: Partial<Record<UserInfo['Login'], string>> = {
  sso: 'A single sign-on user cannot have tokens.',
  ci: 'Only the CI jobs of this user get tokens.',
};

export function Tokens() {
  return (
    <Page
      title="Tokens"
      about="The tokens and logins of all users. Revoking one ends its connections."
      actions={<Search label="Filter tokens" />}
    >
      <Credentials />
    </Page>
  );
}

/** Shows the tokens and logins of one user, or of all users. */
export function Credentials({ owner }: { owner?: UserInfo }) {
  const { data, error } = useApi(CREDENTIALS, { everyMs: 10_000 });
  const matches = useMatcher();
  if (data === undefined) return <Loading error={error} />;
  const visible = data
    .filter(({ Name, User }) => (owner ? User === owner.Name : [Name, User].some(matches)))
    .sort((a, b) => b.CreatedAt.localeCompare(a.CreatedAt));
  const { tokens = [], logins = [] } = Object.groupBy(visible, ({ Type }) => (Type === 'token' ? 'tokens' : 'logins'));
  const current = currentSession()?.Credential.ID;
  const table = (rows: CredentialInfo[], empty: string) => (
    <Table
      rows={rows}
      empty={empty}
      columns={{
        Name: ({ ID, Name, Type, Scope }) => (
          <span className="row">
            <strong>{Type === 'token' ? Name : sentence(Name)}</strong>
            {Type !== 'token' && (
              <span className="tag">
                {ID === current ? 'this browser' : Type === 'session' ? 'browser' : 'certificate'}
              </span>
            )}
            {Scope && <span className="tag">{formatScope(Scope)}</span>}
          </span>
        ),
        ...(!owner && { User: ({ User }: CredentialInfo) => <NameLink kind="user" name={User} /> }),
        Created: ({ CreatedAt }) => <Ago time={CreatedAt} />,
        Expires: ({ ExpiresAt }) => <time className="muted">{dateTime(ExpiresAt).slice(0, -3)}</time>,
        Actions: ({ ID, Name, User, Type }) => (
          <Action
            label="Revoke"
            subject={Name}
            kind="quiet"
            denied={ID === current ? 'Log out to end this session.' : undefined}
          >
            <Confirm
              verb="Revoke"
              isDestructive
              command={commandLine(COMMAND.tokenRm, ID)}
              run={() => send(v1('DELETE /credentials/{id}', { id: ID })).then(refresh(CREDENTIALS))}
            >
              This {Type} of {User} stops working at once.{' '}
              {Type === 'token' && 'So do the logins that were made with it.'}
            </Confirm>
          </Action>
        ),
      }}
    />
  );
  return (
    <>
      <Card
        title={count(tokens.length, 'API token')}
        aside={
          <Action label="Create a token" subject="" denied={owner && tokenDenials[owner.Login]}>
            <CreateToken owner={owner} />
          </Action>
        }
      >
        {table(tokens, "A token lets a script or a CI job use the API with its owner's roles.")}
      </Card>
      <Card title={count(logins.length, 'login')}>{table(logins, 'There are no logins.')}</Card>
    </>
  );
}

function OwnerField(props: { value: string; onChange: (name: string) => void }) {
  const { data = [], error } = useApi(USERS);
  const owners = data
    .filter(({ Login }) => tokenDenials[Login] === undefined)
    .sort(byName)
    .map(({ Name }) => [Name, Name]);
  return error ? (
    <Failure error={error} />
  ) : (
    <Select label="Owner" options={{ '': 'Select a user', ...Object.fromEntries(owners) }} {...props} />
  );
}

/** Returns the privileges for the domains and the published ports that a stack has now. */
function useNeededPrivileges(stack: string): string[] {
  const { services } = useCluster();
  const routes = useApi(v1('GET /ingress')).data?.Routes ?? [];
  const hosts = routes.filter(({ Stack }) => Stack === stack).map(({ Host }) => `host:${Host}`);
  const ports = services.filter(({ Stack }) => Stack === stack).flatMap(({ Ports }) => Ports);
  return [...new Set([...hosts, ...ports.map(({ PublishedPort }) => `port:${PublishedPort}`)])];
}

function CreateToken({ owner }: { owner: UserInfo | undefined }) {
  const [Name, setName] = useState('');
  const [User, setUser] = useState(owner?.Name ?? '');
  const [days, setDays] = useState('30');
  const [stack, setStack] = useState('');
  const [isReadOnly, setReadOnly] = useState(false);
  const [typedPrivileges, setPrivileges] = useState<string>();
  const needed = useNeededPrivileges(stack);
  const users = useApi(USERS, { enabled: owner === undefined }).data;
  // An operator's token inherits the privileges of its owner, and can have no others.
  const isOfAdmin = (owner ?? users?.find((user) => user.Name === User))?.Grants.some(({ Role }) => Role === 'admin');
  const privileges = typedPrivileges ?? (isOfAdmin ? needed.join(', ') : '');
  const hasPrivileges = stack !== '' && !isReadOnly;
  const Allow = hasPrivileges ? privileges.split(',').flatMap((each) => each.trim() || []) : [];
  const limits = {
    ...(stack !== '' && { Stack: stack }),
    ...(isReadOnly && { ReadOnly: true }),
    ...(Allow.length > 0 && { Allow }),
  };
  const Scope = stack !== '' || isReadOnly ? limits : undefined;
  const limitFlags = [
    stack && ` --stack ${quote(stack)}`,
    isReadOnly ? ' --read-only' : '',
    ...Allow.map((privilege) => ` --allow ${quote(privilege)}`),
  ].join('');
  return (
    <Confirm
      verb="Create"
      isDisabled={User === ''}
      command={`${COMMAND.tokenCreate} ${quote(Name || 'NAME')} --user ${User || 'USER'} --ttl ${days}d${limitFlags}`}
      run={() =>
        send(v1('POST /credentials', { body: { Name, User, TTLSeconds: Number(days) * 86_400, Scope } })).finally(
          refresh(CREDENTIALS),
        )
      }
      result={({ Token = '' }) => (
        <>
          <Notice tone="good">Copy the token now. It cannot be shown again.</Notice>
          <Command text={Token} noun="token" />
        </>
      )}
    >
      <div className="fields">
        <Field label="Name" required value={Name} onChange={setName} />
        {!owner && <OwnerField value={User} onChange={setUser} />}
        <Field label="Lifetime in days" type="number" min={1} max={366} required value={days} onChange={setDays} />
        <Field
          label="Limit to a stack"
          placeholder="All stacks of the owner"
          suggestions={useCluster().stacks}
          value={stack}
          onChange={setStack}
        />
      </div>
      {hasPrivileges && (
        <Field
          label="Privileges"
          placeholder="Those of the owner"
          hint="A deployment needs one for each domain and port of the stack. Separate them with commas."
          value={privileges}
          onChange={setPrivileges}
        />
      )}
      <Checkbox label="Read-only" checked={isReadOnly} onChange={setReadOnly} />
    </Confirm>
  );
}
