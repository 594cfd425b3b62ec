//! For each batch, a line of hexadecimal digits: its records, and the batch that they make.
#[allow(dead_code)]
#[path = "../../../examples/clients/sidelog.rs"]
mod sidelog;

fn shown(value: Option<&[u8]>) -> String {
    value.map_or("-".into(), |bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

fn main() {
    for line in std::io::stdin().lines().map(Result::unwrap) {
        let bytes: Vec<u8> = (0..line.len()).step_by(2).map(|at| u8::from_str_radix(&line[at..at + 2], 16).unwrap()).collect();
        let mut batch = sidelog::Reader(&bytes);
        match sidelog::read_batch(&mut batch) {
            Ok(records) if batch.0.is_empty() => {
                for r in &records {
                    print!("{}:{}:{}:{} ", r.offset, r.time, shown(r.key), shown(r.value));
                }
                let encoded: Vec<_> = records.iter().map(|record| record.encode().unwrap()).collect();
                println!("| {}", shown(Some(&sidelog::encode_batch(&encoded, &Default::default()))));
            }
            _ => println!("bad"),
        }
    }
}
