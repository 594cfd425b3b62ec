// Asks the compiler what a declaration file exports, as an editor does.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { API, SymbolFlags, TypeFlags } from 'typescript/sync';
import { temporaryFolder } from './sidecar.ts';

/** Returns the fields of all exported types and constants, by names such as `GroupSummary.backlog`. */
export function publicFields(entry) {
  const config = join(temporaryFolder(), 'tsconfig.json');
  writeFileSync(config, JSON.stringify({ files: [entry], compilerOptions: { lib: ['es2023'], types: [] } }));
  const api = new API({ cwd: process.cwd() });
  try {
    const [{ program, checker }] = api.createSnapshot({ openProjects: [config] }).getProjects();
    const fields = new Map();
    for (const exported of checker.getExportsOfModule(
      checker.getSymbolAtLocation(program.getSourceFile(entry)),
    )) {
      const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isConstant = symbol.flags & SymbolFlags.Variable;
      const type = isConstant ? checker.getTypeOfSymbol(symbol) : checker.getDeclaredTypeOfSymbol(symbol);
      if (type.flags & (TypeFlags.Union | TypeFlags.Number | TypeFlags.NumberLiteral)) continue;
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
