// Asks the compiler which doc comments an editor finds in the built declarations (node build.mjs --all).
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { API, SymbolFlags, TypeFlags } from 'typescript/unstable/sync';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { GROUP_SETTING_TABLE } from '../../src/wire/group-setting-table.ts';
import { GROUP_STATISTICS } from '../../src/wire/statistics.ts';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('tidy/doc-comments');

/** Returns the fields of all exported types and constants, by names such as `GroupSummary.backlog`. */
function readFields() {
  const entry = resolve('dist/types/client/client.d.ts');
  const config = join(temporaryFolder(), 'tsconfig.json');
  writeFileSync(config, JSON.stringify({ files: [entry], compilerOptions: { lib: ['es2023'], types: [] } }));
  const api = new API({ cwd: process.cwd() });
  try {
    const [{ program, checker }] = api.updateSnapshot({ openProjects: [config] }).getProjects();
    const fields = new Map();
    for (const exported of checker.getExportsOfModule(
      checker.getSymbolAtLocation(program.getSourceFile(entry)),
    )) {
      const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isConstant = symbol.flags & SymbolFlags.Variable;
      const type = isConstant ? checker.getTypeOfSymbol(symbol) : checker.getDeclaredTypeOfSymbol(symbol);
      if (type.flags & TypeFlags.Union) continue;
      for (const field of checker.getPropertiesOfType(type)) {
        // Only a field that was written out has a value declaration.
        const isDerived = field.valueDeclaration === undefined;
        fields.set(`${exported.name}.${field.name}`, {
          isDerived,
          doc: field.getDocumentationComment(checker),
        });
      }
    }
    return fields;
  } finally {
    api.close();
  }
}

const fields = readFields();
const docOf = (name) => fields.get(name).doc;

test("a field that derives from a table has its row's description", () => {
  for (const [name, { description }] of Object.entries({ ...GROUP_STATISTICS, ...GROUP_SETTING_TABLE })) {
    assert.is(docOf(`GroupSummary.${name}`), description);
    assert.is(docOf(`GroupDescription.${name}`), description);
  }
});

test('ErrorCode keeps the comments of LocalCode', () => {
  assert.ok(docOf('LocalCode.LEASE_LOST'));
  assert.is(docOf('ErrorCode.LEASE_LOST'), docOf('LocalCode.LEASE_LOST'));
});

test('every derived field of a public type has a doc comment', () => {
  // The reference explains the server's error codes.
  const derived = [...fields].filter(([name, { isDerived }]) => isDerived && !name.startsWith('ErrorCode.'));
  assert.ok(derived.length > 50);
  assert.equal(
    derived.filter(([, { doc }]) => doc === '').map(([name]) => name),
    [],
  );
});

test.run();
