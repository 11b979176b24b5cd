/* The program ends at a panic (src/main.rs): the tables by which stacks are unwound, those of Rust's library too,
   are a twelfth of the file and nobody reads them. On 32 bits, where they have other names, they stay. */
SECTIONS
{
    /DISCARD/ : { *(.eh_frame .eh_frame_hdr .gcc_except_table .gcc_except_table.*) }
}
INSERT BEFORE .text;
