"""Seeds, fuzzing and mutants start where the commit says, tell what they have covered, and fail if that is nothing."""


def test_each_commit_gives_its_own_seed(checkout):
    seed = checkout.run(".ci/seed")
    assert checkout.run(".ci/seed") == seed
    checkout.commit()
    assert checkout.run(".ci/seed") != seed


def test_campaign_covers_each_seed_once_until_its_time_is_over(checkout):
    checkout.copy("tests/campaign")
    checkout.add_script("program", 'echo "$3" >>~/seeds; sleep 0.05; [ "$3" != 2 ]')
    checkout.environment |= {"HYPERNODE": "program", "TEST_SEED": "70"}
    said = checkout.run("tests/campaign --for 2 --switch")
    seeds = sorted(map(int, checkout.run("cat ~/seeds").split()))
    assert seeds == list(range(70, 70 + len(seeds)))
    assert f"tests/campaign 70 {seeds[-1]} --switch" in said
    assert "3 seeds, 1 broken" in checkout.run("tests/campaign 1 3", 1)
    assert "no seed has run" in checkout.run("tests/campaign --for 0", 1)


def test_fuzzer_must_get_beyond_its_corpus(checkout):
    checkout.copy("fuzz/run")
    checkout.add_script("bin/cargo", "")
    checkout.add_script("bin/rustc", "echo host: pc")
    checkout.add_script("target/fuzz/pc/release/rows", r'printf "#7\tINITED\n#$LAST\tDONE   $1\n" >&2; exit ${CODE:-0}')
    said = checkout.run("TEST_SEED=5 LAST=10 fuzz/run 1 rows")
    assert "-seed=5" in said and "rows: 3 new inputs" in said
    assert "FAILED to try a new input" in checkout.run("LAST=7 fuzz/run 1 rows", 1)
    checkout.run("LAST=10 CODE=1 fuzz/run 1 rows", 1)


def test_mutants_are_drawn_by_the_seed_and_a_survivor_fails(checkout):
    checkout.copy("tests/mutants/run")
    checkout.run("mkdir -p crates/core/src crates/sim/src")
    checkout.run("echo rule | tee rule crates/sim/src/tests >crates/core/src/tests")
    # Its tests, and the program that it builds, fail if the file `rule` says "broken".
    cargo = """
        if grep -q broken rule; then verdict=false; else verdict=true; fi
        [ "$1" != build ] || exec install -D <(echo $verdict) "$CARGO_TARGET_DIR/sim/hypernode"
        [[ $* == *--no-run* ]] || $verdict
    """
    checkout.add_script("bin/cargo", cargo)
    kinds = ["store", "test", "shell", "sim"]
    for kind in kinds:
        patch = f"{kind}: rule\n--- a/rule\n+++ b/rule\n@@ -1 +1 @@\n-rule\n+broken\n"
        (checkout.root / f"tests/mutants/{kind}.patch").write_text(patch)
    orders = []
    for seed in 6, 6, 7:
        *lines, summary = checkout.run(f"TEST_SEED={seed} tests/mutants/run --for 100").splitlines()
        orders.append([it.split(":")[0] for it in lines])
        assert sorted(orders[-1]) == sorted(kinds) and "4 found, of 4 tried" in summary
    assert orders[0] == orders[1] != orders[2]
    assert "no mutant was tried" in checkout.run("tests/mutants/run --for 0", 1)
    [*lines, summary] = checkout.run("tests/mutants/run --draw shell=1 test=1").splitlines()
    assert [it.split(":")[0] for it in lines] == ["shell", "test"] and "2 found, of 2 tried" in summary
    assert "too few mutants for test=2" in checkout.run("tests/mutants/run --draw test=2", 2)
    assert "survives" in checkout.run("sed -i s/broken/fine/ tests/mutants/test.patch; tests/mutants/run test", 1)
    assert "already fails" in checkout.run("echo broken >rule; tests/mutants/run test", 1)
