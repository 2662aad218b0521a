# The files that the benchmark downloads in addition to clean_photos.yml, in the same format. The DAVIS frames are JPEG
# files, so they are halved to remove their artifacts.
sources:
  kodak:
    folder: imazen/codec-corpus/55decfe826d350815e3af3b5ac69b882fb2943d3/kodak
    license: released for unrestricted use
    credit: Eastman Kodak Company, as redistributed in imazen/codec-corpus
    files:
      Kodak:
        1.png: a56e27cbf5f843c048b6af1d6e090760e9c92fadba88b7dee0205918a37523bd
        10.png: 9dfb70f5867c29ff9ed6313683f19b3d867849e40fbc0c4c54a4a89df341cf23
        11.png: 7936814b58b5387fce2e4e2488b4ec830dadd95fa9520f358ddb30990b50f2b6
        12.png: d78c37c2f04f23761ed2367dd77e2db584ddd4c3950833fecf89f199a8126980
        13.png: bc34a3ce58dea09dce1704c997171602de90cb34d0c8503a988b77f473d39b08
        14.png: 55a94550ff18f3246c4074fd32b77b0c74447c26b6ad274d564d999c0450ba6e
        15.png: 7538cbb80cb9103606c48b806eae57d56c885c7f90b9b3be70a41160f9cbb683
        16.png: a89c7268ccd4718ba424a99fc4643c572cf692ca6eae887185ceb4e9f11d2e54
        17.png: 37afcc89fbdcb76d9518e04b2fc011027e2f4cd14b3b2f83cefd721641a47c5b
        18.png: 1a9258c365988961d87a0598725b609139c303ad48a5aad6c503c3b1a87849aa
        19.png: b7450b264b1b0a411390d8931b112c27905a992520fc90569dc4b920aa32bbdc
        2.png: 4f4b74a79237e311d72cad958237b5f7088d8bce1c82305ebefe1a70e3022dfd
        20.png: 3b46c71e3b92a563820ba32936be8330c586c41f938efd94be938386aae4328a
        21.png: ac958597c82073f6bb65129c68f72b651db5b9efd82e11547d07350214bc268b
        22.png: 1cee58eb1f2d9c7ebb254d208a03c783ce6cf2c4d8c2cf45e235dd23b4ce1b29
        23.png: e3111a2fd4da24af15d6459ef9eacfe54106b38e27b4a21821b75c3f5d2d5baf
        24.png: 1071c68372cc5a01435c2c225a5cf7d4bb803846ec08bb6b3d6721b156d7cb96
        3.png: e25ca1ff2f0c0cb5fdfd5f9b0a0bb21ac4c3de3c84a67f35b09a85d3306249db
        4.png: e3b946107c5d3441c022f678d0c3caf1e224d81b1604ba840a4f88e562de61aa
        5.png: 10349e963c5c813d327852f82c1795fa4148d69fedffc4c589bee458e3ac3d53
        6.png: 363510303b715d4cbc384e1ce227e466b613a09e1b71ae985882bf8e7fbd9b18
        7.png: b77d3f006f42414bb242222e0482e750c0fb9e5ee8d4bed2f6f11c5605fe54a4
        8.png: ba23983c76b4832ee0e8af0592664756841a16779acd69f792e268fb6d13d6e7
        9.png: 6a4361c2fc194feb4edaa9f9a4a0620fb9943e460ac7fdf037fb0f6dd6607a7d
  davis:
    folder: MathLee/EOR-VOS/1bde4d5f936304c5ad69e301956e9d65082dfbc8/DAVIS/JPEGImages/480p
    license: unconfirmed; not used for shipped weights or figures
    credit: DAVIS 2016 (Perazzi et al.), from a third party's copy
    downscale: 2
    files:
      DAVIS_train/blackswan_0:
        blackswan/00007.jpg: 9f2f7379ec63014ed8f983b25191c00b37f5ed1c8dcb94a95964e4f2962760f6
        blackswan/00008.jpg: 3e0e5ae7ef8b2def0ca66c445642d320b34b43dd5434119d6a9ed21836d30fb2
        blackswan/00009.jpg: 7a76f69748b129503eb3325993be62697563b935f96c4b7df8961bd8adc9891b
        blackswan/00010.jpg: 7c61667c0cc71c91c122e5647ca78cfe881f33c0c05d242bcf168da533824b62
        blackswan/00011.jpg: 03ae33c771a84c1cc5a7d0b5c2cc3cf2f8c435a7d705afc32685f25ae93dfb8e
        blackswan/00012.jpg: af62f325be78f0c06e1ef5f5cc1df6d43586343a28ffcca7aa4225aa955190fa
        blackswan/00013.jpg: 17f7b115c7c5b484acf457e3bfa00888ac5bf76f6369883cbdeb091cfb8c5249
      DAVIS_train/blackswan_1:
        blackswan/00037.jpg: b7470e2fafcf2665ca9449c0a74d09b47fa8c466b9c71e3be91be39f5f052b34
        blackswan/00038.jpg: 7d63da0c86a8906079609287602934d0d0dcaa8f9e7e2351d225c44fe2ac699c
        blackswan/00039.jpg: f75da19556ce396abd54b42b332908c8fbcd169a84a1ffa5d202717a54fa33f4
        blackswan/00040.jpg: ffcbc91f8947e585af6aaa36206b003f86e5722633a72a3db4e9b0e7da6734b3
        blackswan/00041.jpg: 06c1d440f5e3f77dd82e7fda2976e65d92e62a6f04f91c50bb80c01584bf990a
        blackswan/00042.jpg: e40eac46f4b6afba787cf017e1a9326eb523a73987fec9361491c10a095a74f8
        blackswan/00043.jpg: 55e8dfea6a06e6a8ea8b63b4a96911e929ca0db15b25e165a9b756e419d74149
      DAVIS_train/bmx-trees_0:
        bmx-trees/00013.jpg: f2b87ca065600b83f9f6aa48d591d312cc28789f5d5b49bfd41dcb70e1465887
        bmx-trees/00014.jpg: 715c731d27a483ee85f7d0a75bf9bcf7c5c8fac71f056a5a91c79f02a4184abe
        bmx-trees/00015.jpg: 6399949312e5025323be59210483be082010f1ce2c040e7e058921a628961ebb
        bmx-trees/00016.jpg: 9951e6872787feabacceb880e90c6cc69fa2ee79fd7a2372ba19f30d359af205
        bmx-trees/00017.jpg: 7480f6125d71ee3707ea5142f558efe5dc0893711dd5d286b01e656b1910b3b5
        bmx-trees/00018.jpg: 74788fff5a663219cc0f9a2c46704f2003ae36af5212bd24963f9e723616e27e
        bmx-trees/00019.jpg: 5426d231e50bdd51233bd9e98be62ed0b1cdcf74641fe959cd2c9a2a868da38e
      DAVIS_train/bmx-trees_1:
        bmx-trees/00061.jpg: 0cdaeffce7726ef9bcd3ea36cec30a8f013a70b75c047fba256ededc79c86e12
        bmx-trees/00062.jpg: f807dbe3fb43589afaaac2633eeaed0b614db713bd5f2003c43f327ffc872eec
        bmx-trees/00063.jpg: 9d6d23432f784dd329d2acafbd98762279a9ce8aab39dfd59f0584a0518e66eb
        bmx-trees/00064.jpg: cd252fe173a2f6ad5ce257bdef0e86dc61e2fc9b15217857455648db6f615b38
        bmx-trees/00065.jpg: 5dc77230e2e196223bbfb316596b61af99c0d7ad90c9aa14c82612ab60a5d2ee
        bmx-trees/00066.jpg: 4937ad0a3214ffb1842f892c1e9e492eb32acbe5f4c072a87893fe4a6d55b685
        bmx-trees/00067.jpg: 8962df7490e00966515ac791d8510ddd7a2828eb009c6bd2ac9e7c7c37ce44d8
      DAVIS_train/breakdance_0:
        breakdance/00013.jpg: fb13b1efcc40d6a6629f46524d0059c577e53fb5a30319d60cee06b67a7dacee
        breakdance/00014.jpg: fe28d9913b60ef1f428a55e9dccc9e1c4636c714a1b35dc92c88c2c7150282b3
        breakdance/00015.jpg: e2a53f850967f5ebe18dfa6e5e98ec5e913d3ea7c59c78a2547dff4aefb0fc57
        breakdance/00016.jpg: eac7f222f3a70ddc3e36ebdc9f00acba95a158d7841ee39d1e3622dc32ebf321
        breakdance/00017.jpg: a9f5b529c1de5fc316af084e50a05fc5b1768b0f3d5768872c0cb7f6bb956378
        breakdance/00018.jpg: 7710f98858f44495e66bce48592709030c95ea7b82888d8d642c8f598b44f667
        breakdance/00019.jpg: 28c6d7ca433e51f982c197a89de549cd9b7abafba82e6fc8bfcc3a54d78ff540
      DAVIS_train/breakdance_1:
        breakdance/00064.jpg: ec33e7e4e240010c99749e1b26c6cfeb1befee751a063e5caf1210c95be62873
        breakdance/00065.jpg: 6b78debf48de69ce12351844b8a95866335664792ce66f6621e334ee625fe5ba
        breakdance/00066.jpg: fb626e52be2a5d51d2effc3ee49c55f96f4233dff636dd7acc640924a18d4f3a
        breakdance/00067.jpg: 3891807e8746b4b28cce88f2917bcbe2b78836facc1d72434f08a049e08da748
        breakdance/00068.jpg: bab47f52d38403009ba656742df00d5c4f18513bc315db92da6b41f801960f2b
        breakdance/00069.jpg: 4cf4b11eb3a17b2aba0741ff1439c5a13fabba50f8d4083af2cd02f4ac0f2a45
        breakdance/00070.jpg: 7bf740a5aa7cbd35d57460f029f19df00ec1c6c1d9b02da726886b252eecc7f8
      DAVIS_val/camel:
        camel/00041.jpg: c703c39b4261c67a5d2ab87f11d00669d8be198c7edc0557fbc00eae08a4e6fc
        camel/00042.jpg: 7f537c0f0a6233e302f3c7643b5ff0984042c90890591a2cd20e10f83c6ee8ac
        camel/00043.jpg: 6a03ddc102c62a048b85725ee29b1057f01aef760b4ac8f4af164f2650faed00
        camel/00044.jpg: 63e49e8a776b4e41be93ea61b9c9a7d2c207354451d6c159819f2da95eb1be46
        camel/00045.jpg: 5a5254710d33685419991d3188e0864d1ae2c21b565fbab4a94e97efcb8306b1
        camel/00046.jpg: eea144c9e0414bb9081c924c8e7bf6dcca0fa69e0093640dea51671c474bb8e0
        camel/00047.jpg: 860c49137a1c692cc01c022fa44aa6bbf75d9b4a113bc622007761828f3fdd79
        camel/00048.jpg: 84a442f9d9deb86eb89a4ad62a7834f5457c82a9d3428102d96bae07ef9612df
        camel/00049.jpg: e301f9cc5f19f420351cbaa44d30081e4e7124704cb613a1dea35f2291f16732
      DAVIS_train/car-roundabout_0:
        car-roundabout/00012.jpg: dc32632179ad71f604b3e0a103ed23dd71a39dd1d5cf74e9ef60d2117997dfda
        car-roundabout/00013.jpg: 014511c86aa2995e4046fd9a5892d40d936058bf2aac9c3aac3710b841f86840
        car-roundabout/00014.jpg: c6654d3b8a0ee9f715d7c95becb86a95a300b585a8dc7f0bdcc85a4dab26f89c
        car-roundabout/00015.jpg: 903a739aa039cd0aaf888613675bda6f4d6c65fdafaa6ca20104921dc53f89e6
        car-roundabout/00016.jpg: c9e38aa1eb6aa8be12ecd0c75fa5f7e3b071cc0e2e9dfd0698f720a098397192
        car-roundabout/00017.jpg: 9f5232ac23eba3a608d4684595d6619bea60ba24a85a213f93ebd954c8a1c5f7
        car-roundabout/00018.jpg: 723f67322b2b77815f0c9a1e40afc06eaaeceacfea9e2025fe5c697ed4dc5b85
      DAVIS_train/car-roundabout_1:
        car-roundabout/00057.jpg: 3423783bc50d81abffb021fdf1b05532e44a89e5bf4f53f535662b3fd975e396
        car-roundabout/00058.jpg: 937a4a70d38a6e34fcfc6d526485d08251f152d80ea8062ed501be74dc7945b0
        car-roundabout/00059.jpg: 9b6f6ddaf7e2dd1b9479ec29befe07435ced3872458ab0d49c343d6c46d69802
        car-roundabout/00060.jpg: 1573326601e5a58cba8f785665a53874fbcff9ccf447277ca5092ccc4ea60427
        car-roundabout/00061.jpg: 3bbcf3a8c4dab82681aee1d6a046fc7a73cb1622fcfdf2a1575a1887a6e1e0f0
        car-roundabout/00062.jpg: 0fb0619de2da20e51ad1c32deae0c380d1e361caf6ddfed541edbcec61f85622
        car-roundabout/00063.jpg: d846a880fcdd5358649c67b2f3afbc39820e78c2df95f5ebcd575aeeeff431b5
      DAVIS_val/car-shadow:
        car-shadow/00016.jpg: 887bc9a1ffff37c0a281c37bf93484aa7a9c4240205a6574880ee5722738d743
        car-shadow/00017.jpg: 32539d0ec3de1b7a16644108aae5e94644ca53da99944dd3c4ab957c6cebf3bd
        car-shadow/00018.jpg: 871b187bd06e93d9202063b4f159ce37f054b13cb06bbc6262f4dc2f6f68133c
        car-shadow/00019.jpg: 56a8569b402483151ff39ea72f4577605d6daa9048dd4cba31fa7325c3a2117a
        car-shadow/00020.jpg: 4f73596e4550a31a64df2aa3ec9899611c585d062ba9648b7d9ff28ebcb7c114
        car-shadow/00021.jpg: 52d1d7d4a4a901657edfa0c2b0e72d6709a0357bd9e2c31bded63b22f6ffe3fa
        car-shadow/00022.jpg: f8c6ea2cf83633b94f283a5e57509ee6017f81128dec15fd65bb12e0947343d8
        car-shadow/00023.jpg: b317b96ca29ca5c8db6a2259cc5b89235d71436bb97744bd478a787d56df6104
        car-shadow/00024.jpg: 3b1108e4bc6fd18f3d1ad2a55d2bcfbcbfd8f6bcd3de966d3269697ac88421e0
      DAVIS_train/cows_0:
        cows/00017.jpg: 225fd03d681c65b25fde5533bba2969d988805114db16f3afa934a87abf0e5ea
        cows/00018.jpg: f9bb8f05cfb26129808762eb6c6476810493a5876f1df8d05fb8cd250de02cfa
        cows/00019.jpg: 266999c7ad7f98ca39562bb057c89801b3b7c43daedb3250392ae2eb844a8f1d
        cows/00020.jpg: fd64d4e45e5c1f3947e630a60c9fb3c567f4a63a5059490fc7ca71de159b4c0f
        cows/00021.jpg: c0a570dbb696bdb6bdff6c5d8f6df0c111c2908eb279182e8b68aef42684a740
        cows/00022.jpg: 110eaaf9396394715a46d91fd76498509541e47e66985ba5a69c37be20c097de
        cows/00023.jpg: 4c6a393cd31acb0f7cc9a161a202158dcbe507a16751cc2e83cc439c6bda492e
      DAVIS_train/cows_1:
        cows/00080.jpg: 382b3369d0ba42ff737ea6a476b8e29599342e61b627991d0c954cc2ada9837d
        cows/00081.jpg: 8575b668ddf710bd21cd67476c28dcad3d7c9441b8c1119eba0cfb84e413cbe3
        cows/00082.jpg: fe3e8482c114d14d747e14fe67cb890e4ae346a806e5ad3198fcdf72d2fafe0f
        cows/00083.jpg: 7baf8f1f619174e03d42844b1fc16cde8bd01391077e5c1562d814aea0318fd4
        cows/00084.jpg: 26ec403c12c24f06ffc4f13a8874784b9fa8483d168f787921dee8d29eba07a6
        cows/00085.jpg: 698c0f48db0c18406d3a615d19a74b655600a2b41eb42b4e18ce4c93d28f0b14
        cows/00086.jpg: 34f449e0f781aafe71d7bd299a10b4b344b66a27e13fa671332e3e5305a59152
      DAVIS_val/dance-twirl:
        dance-twirl/00041.jpg: 71d9c846f548b8a04889151ff8f3c9d7e8532ecdab38ba327ef729ef2ee95050
        dance-twirl/00042.jpg: 21a4b4feaeac482315dc7f146a7e17c962a4cd5bea7776cd7a3d625600bf919c
        dance-twirl/00043.jpg: ad867154a0be57cd63da211a83adc58740f315f84c5da70af6ecece2f9067f90
        dance-twirl/00044.jpg: 4cd6302c1bff21394bbcd28c1b42928e36f6c97837e1945ed1584ca77972bd4e
        dance-twirl/00045.jpg: 4466d516e7b026491586b073bcbcf4d270a3cd73cbe9ed2b0aff4c86f2794133
        dance-twirl/00046.jpg: ab8425a9ec19913e5923175750394c4ff8cc78e8a84323f08f9b6272091c8716
        dance-twirl/00047.jpg: 76bc4357d65be593c34a886daeff141d457e0959446ede487a90fb4020645108
        dance-twirl/00048.jpg: 30f1371e27b420ff56329600ae0aa53fd5116e3a4e0acb019f1802419307ed59
        dance-twirl/00049.jpg: b8eb4390f0d8f38c19e749883b4f3346871687b3d0830781f886854684e82013
      DAVIS_train/dog_0:
        dog/00009.jpg: 35df873bcf7abb4b525a9edfd25000b2adac826f64a50edf4a0deef0b727f91a
        dog/00010.jpg: fcb78d3b61a6e53f7c2bb13ba3131c6c6bb44890de5f17630d0f22107e2fc062
        dog/00011.jpg: e04c4e04819fa3d222388635074a17b2202428acc2cd7e82f0ad501c88d37544
        dog/00012.jpg: d779944f98a92d7a5408436ead34a0fac21fa3d1066dd529ab53e92e927933d5
        dog/00013.jpg: 6b6ba77b839d58509e2c5db88dd2ad088a6b0bf593bc90c24614af4b75c09767
        dog/00014.jpg: 8c663c96986080d5686c9d68c1d6bcc95bbf63b28311c83a207cfc09485adc43
        dog/00015.jpg: b8125b795280d56b92e844a4f83f1125c50ac60a3d58c287d6b2591aa3b0da62
      DAVIS_train/dog_1:
        dog/00045.jpg: 31312fb7017512ef25d46143ee3786ca1afdd112e268f4fc81cdf3026ce508a6
        dog/00046.jpg: 75011c855f1d322741638c5c2be798dfd158b7e4bea0fa6c1f1cd6e81fdfa912
        dog/00047.jpg: c4274a5b54dbe07af89d57f02614b0f790e00886c0ed471424456c1d682fa48d
        dog/00048.jpg: 74b4f532b4ad6adf457a32bc89d50849f3ba95f015bb94e01e7bde23bf94255b
        dog/00049.jpg: bb91e625853ee8028b9e63f7e6a70931257814110abbce00e7784c2ef6806235
        dog/00050.jpg: 6abf0ba48a47aba4bbd9dce34055709dd091c2d7b728be6effaf7062360668b3
        dog/00051.jpg: d6ea99bec6dc5f3de14ee58ddcf59f510f7bd35ece1113df033360aa376c5a7b
      DAVIS_train/drift-chicane_0:
        drift-chicane/00007.jpg: 5978e4d24271dbbc047ac68ccb47dfd4ba05505ffdb38d6ae5c5df8aa3a8e7b3
        drift-chicane/00008.jpg: 2878f89bcdf9e9298a609bc07d6e942fc23ee9ca5c6f1529f0bb2aa50764f03e
        drift-chicane/00009.jpg: 362448f490519a845903da4b071bc7f42932b7f051e38f77dd418a257b4f60c4
        drift-chicane/00010.jpg: 2f4b8c3794a71eb145f8f2ed2cf69cb6567274026d9ebcb221dccd6de9a04a8b
        drift-chicane/00011.jpg: a99a4fe94592f6283d35bf5a66277fabda355db0128a0c58751eb07ab24d3216
        drift-chicane/00012.jpg: 2e874d176820e76f8be0ead439a8d9564a6689f7c070fccabfab3105eeee0fe7
        drift-chicane/00013.jpg: 8a48ca4f00ae79d6aa63495fdd24c888d22853895d88acef05398e16158e1c0c
      DAVIS_train/drift-chicane_1:
        drift-chicane/00038.jpg: 94323ee31b63f753a4f943f475cf08fcbd8e6be7bc3766b89b8cb8b14cbe164f
        drift-chicane/00039.jpg: 97ba2552ee5304c53240c8c4c91b374061a3ab51a8e9b99f3cf5b5e9f3ed7e74
        drift-chicane/00040.jpg: d99d1ebb3b88b3ade90b9966687928d58b10a3ab022178e57fedc08fe809235e
        drift-chicane/00041.jpg: c95ce25c81e0611f15b07fd32ca81e9ff32cdeadfd02ef6c95572763041382ce
        drift-chicane/00042.jpg: 8bade76e93605838f68267c0453cf03a2400295f2578c6738b4227da7f3e1e7a
        drift-chicane/00043.jpg: 237dd48baf74bf8d4aa8bd3047d9d376e22975ba368ce3dcf6513aaad3f8d247
        drift-chicane/00044.jpg: a84c9f34f08bacce610e4b5ab72c6d3580ef3776027344d5bfd9ef00fe163801
      DAVIS_train/drift-straight_0:
        drift-straight/00007.jpg: b29f87cce09604f7712ade8c4c6c699d60a5d70381213b7083996fb988cb6e9f
        drift-straight/00008.jpg: 7f02773822fe2b466571f84520cebe460169b27b41794dd5aac0c813fa4d0ef2
        drift-straight/00009.jpg: d241044ff9b633dd3cc0ec3488f2e3c2a0be23a16e9d8b8ea857624e7062e034
        drift-straight/00010.jpg: 4383417be41803d2e1cfcada6d00e0a056e533d440c062b3b4713c4dbf7dc2ad
        drift-straight/00011.jpg: 94d0f2739b12f6ca701a6faf1752bda02ea3abb92a13f7c8b8e27cc852fd74fd
        drift-straight/00012.jpg: 5e2ead71c1b1c0fa1116dcde0870c7d7fc654e7685d4f43e266b7c62fb3119ba
        drift-straight/00013.jpg: 80050bc3e2ffc842d9108d9bffbe58010597425714f72221e05ad2188753948a
      DAVIS_train/drift-straight_1:
        drift-straight/00037.jpg: 8f957d73305861f56a9fd5247fcdc3808c5526263c2eb303356c2ffae8e265bd
        drift-straight/00038.jpg: 9e64594a0ca55adb7b519779cfefdc2526809411efd382168da7bc75c3203df0
        drift-straight/00039.jpg: 17ec286929a3b6ba830ad23da5c30a31155338e1cb75d2411c6ec67be0f7109c
        drift-straight/00040.jpg: 83eff2ab847c72956fc2d20263cc44f54f13f72200fb51c1eaa9d9908bac3874
        drift-straight/00041.jpg: 7d8fb774a5cf2b17dbfa90daf4725ee9f58112a2acd3b28c84e677cbe9cde4a7
        drift-straight/00042.jpg: c07d744da0af6e57e9debfe038b70eb134c14f88d81d78f85bd6ee0afb4435d8
        drift-straight/00043.jpg: 95a0be44a7e99d1ec40e11c3ec07b214627474838cbc054e3266789595e6e008
      DAVIS_val/goat:
        goat/00041.jpg: ecba53f36c6b1f861fc6e42dd961d5111a6cd975b9cc6749eb09ab9e859028fd
        goat/00042.jpg: b700a22c102025f6ab67dac85d1dc689d861484669c0b672001f61e1551b8d56
        goat/00043.jpg: fb2dee8bcec44f5e9d84d1dd3dd5f0b6175f7ee684b14f9f1fecd5fbe4a0d02b
        goat/00044.jpg: a689b391cff7e636d477009695b2af8e601ba63d63fec680310f5c7b429604f3
        goat/00045.jpg: 057ac7cfe096312cf01c65970a2b1f88a4aa08ab3d82c83bc836dcd0cacd46af
        goat/00046.jpg: 4ef3f1a8337e1a481939039287c3d1ecd3f179398ca92f68e7b86159d7b2eb71
        goat/00047.jpg: d31b1f17d3bf094ac75abfca37f06fd041c658747b02c0f0e83e4137cb67c4c4
        goat/00048.jpg: 6a100b18f4c016b2ae21f347826c063cc5c569e6ffe44d9228bcc1b416203eba
        goat/00049.jpg: 01fa939222d422af079510a19a100acbad4757c1cbb32db3d20d661241547a8d
      DAVIS_train/horsejump-high_0:
        horsejump-high/00007.jpg: 98de48a26568223af3484e1e7716d348eedc534a3fbec73ad2eee661db479b07
        horsejump-high/00008.jpg: 434004023dac5b778db8aed65e02703a9ae76ee80a3a8674f6001d9c26fab313
        horsejump-high/00009.jpg: 43190a698223e82d7858b8506b5f19649e7a211b88147bd0c49ddf85ee897bf6
        horsejump-high/00010.jpg: 67d12ca691dd99c0967e388cd98f3575ab2594c7f2ec243274bed95ceb72a9fc
        horsejump-high/00011.jpg: eccaa38870cbb9400b70a351383a9ec786382210f8e683f92e90d388b6ca9162
        horsejump-high/00012.jpg: 3b32e5e9d61ef72f5a79af730a3193ac4b7c99163c82a1a2c0fa771c6f02219a
        horsejump-high/00013.jpg: 9ba45b837a1be0b1185588bf68cb126cef480c4ce50f136efdfd677893308322
      DAVIS_train/horsejump-high_1:
        horsejump-high/00037.jpg: c18f7ac1111fa38c18504bdf982a1598333e02b27bf62edabdaa20d758726188
        horsejump-high/00038.jpg: 84b1ed4036f319d1568ed950f5c380ac28bacf60f9c7ce84ae2112728e12022b
        horsejump-high/00039.jpg: cfb9a19b416302ffd682291168b456f8e950f51823b85df12db56f1cdd8edd73
        horsejump-high/00040.jpg: fc006cf56752daca9be6a06151555d93ad9f89471b60dfa59d1864b51edfd984
        horsejump-high/00041.jpg: c1f477c1b8078c595610283c1be78539bc862cf9ab7573313ad247633cf0a5d8
        horsejump-high/00042.jpg: 6638b42625341309c00e7fab2e6427815746096f47e39353ba56ff8fe6dc35d3
        horsejump-high/00043.jpg: 707b1cc82cde6517a38bf6ceae63dff0d339dc98f7b62f74b3e2f6bd8df6d09d
      DAVIS_train/kite-surf_0:
        kite-surf/00007.jpg: b5677ca6eb0e79a522938ae7748a6000abfb6b60c557b9e00eb01835a7de9fcb
        kite-surf/00008.jpg: 59857813bc608bed0d2d92049f805f92803964ce76743c327ec229107d07073c
        kite-surf/00009.jpg: 570156de9050f601bba184fadb7c360c79e214300b1f6942c06c17b5466d1047
        kite-surf/00010.jpg: 148d09da049a7e5071522cdee035f44d8cb238e401ed5633e49ca8401ed844e5
        kite-surf/00011.jpg: 51bd5e41ed13ce807ddefb7b2f877dffc3421b2a428f3f9d01363b58e30d7ea3
        kite-surf/00012.jpg: 01247d7fc80e54d1b940d8905d7ec0ba61799978a17e009f46c2f92ae903b85e
        kite-surf/00013.jpg: 17ce8024bde5ab44897a6657cc18ce6c80a77d2a5ed0a557ecc86feebe2af6b6
      DAVIS_train/kite-surf_1:
        kite-surf/00037.jpg: d6d8652b9bb8c04c12951a22020da305fcdbaf3bbb28ed1b9d3e05c0fadc56d1
        kite-surf/00038.jpg: 21d7f35c65432316b29e5708af40e71a6bdbe5e860658e921e46c1edd98dc0b8
        kite-surf/00039.jpg: fedeeb89a3b0b71cf431c6658f170f06c47768a186ef30b955dffe2cf889ffad
        kite-surf/00040.jpg: e0ceffb32d78f58051604a8b19703ca91189c5c1ba0f989e1ebdeaabecc0ac2e
        kite-surf/00041.jpg: 052541d5178b876e7a7c0342e659e066dc54a609287e0dc11e598d64082ad1ed
        kite-surf/00042.jpg: 37447abeb7f4a271e9f7563c095535007aca3b466217daa78562a3b40c505d8c
        kite-surf/00043.jpg: b491c7218ff829bff2b977a3d7d838f4187b60c281f9b3bd0099df13bd537899
      DAVIS_val/libby:
        libby/00020.jpg: 15f9f553ce87c5afc0c4cb490258c3ae70485ac5228cfbbaf55cce0ad3eb8489
        libby/00021.jpg: 0905b613a85802888fc5ba219f75a7713c0d756caaf45e09ca86b01138abeced
        libby/00022.jpg: 936b6b10403f1c62d8e7f12234ff312a35a4bd64d12659afbcf3780e402b7e7a
        libby/00023.jpg: 9e3f851ccf0ca0961f5dc8cc2787a823d2e039c4c76e533b8b5169b8b2d5dd32
        libby/00024.jpg: 10814bf116e48ddd6a797c35d08134dc9e443ecf7a30a90e7b551899edc6cbb8
        libby/00025.jpg: 57bd6dce13c9159eb568290d60fda6c2e39ff99d716c24083993d8cd4afaef88
        libby/00026.jpg: 397e9d5065de73ae5cb3b776862cd1a8f8d69e80a9485e923416448ac7e04ac3
        libby/00027.jpg: 2659f8c2118caf60664cae5f4daba8e98b446f1d10555d2e3f7871af3a89e4d5
        libby/00028.jpg: 87b30b60aabe6624a25def1fbee98d0a3a1e659a9313ae6057716d1edb0cc95b
      DAVIS_train/motocross-jump_0:
        motocross-jump/00005.jpg: 101d32d2b9327171f31d93ba1fa41a62d57906a99bbc609a47db56043f221331
        motocross-jump/00006.jpg: 4011f64041a7d2f256a02ee338c50152c24d7fb0b815c1017b7185f3d557d107
        motocross-jump/00007.jpg: 8f2d0867a466b1adb694505a3ab0040b94664ef54c27782f9fb756a0646ad5ed
        motocross-jump/00008.jpg: 8bc97af1ba608c8dc2a5d106523cd0a5073174c8d1ce3ee7454a55be5e48b103
        motocross-jump/00009.jpg: da03d0ee0adfaa176f8078149492c27836b071ade2eb1dba624a0493e0b55f1f
        motocross-jump/00010.jpg: a7cba0e1a7abb326ecccf378db8505d44d207143548a914db2bc661c26e2bf6a
        motocross-jump/00011.jpg: e15b6092a1919b343e4c80d1597d28dff771982be734c056b5f27230f8b10566
      DAVIS_train/motocross-jump_1:
        motocross-jump/00029.jpg: dd3ebfc312bd4fe72142570e3fe93318aa88aec676949cb587d9cba0e36422dd
        motocross-jump/00030.jpg: dae911c0e4ed5dbe113bf666caed3db7e87cb848cd04f5c694f73cd517354f9c
        motocross-jump/00031.jpg: 257b12c35d029fca5d7b3d9043319419f58edd3c4124aab14b10ca870a7bedb2
        motocross-jump/00032.jpg: d99ecf656d41e24f58c2927615fe2a5dde0a0b5166888f172ce1449f0cc746ed
        motocross-jump/00033.jpg: b7c1306c31a0571198c8dc0c086aee8d7341dd65bb60b3aba74c1b90d91351c1
        motocross-jump/00034.jpg: fbbd9a8e2920fdd7898e82dd7db586fe0c4efbb06b87be17fcf621acc526bb4c
        motocross-jump/00035.jpg: 9fa6ef521c09943bbe62bfe2d59198051b4a5ecae1e2bacbbd8860582367ddba
      DAVIS_train/paragliding-launch_0:
        paragliding-launch/00013.jpg: 6fa55d9553748fd7adc85a302f04a02ae989b3e7dd282a0bcaf9db16af880709
        paragliding-launch/00014.jpg: 22c95e254a15f86200cfb569b8da7c59fddbe8add86cbbd7d2016d0082502c1c
        paragliding-launch/00015.jpg: 3996b185514147a1db9fb4576edd9e7ff2cf69b4481e86ae3eed92992192d2c0
        paragliding-launch/00016.jpg: e184c5b6de296ab745b98fd00cfa1293943a71e0e4e50fe3eefe8dbe03faaccd
        paragliding-launch/00017.jpg: 750fdf8b8fcef38e9026f238e2da762c731ce2807026d4a72baaea965ed63248
        paragliding-launch/00018.jpg: 9eaaaefba3f661b1c105d0beaf0ffe68b0515297738a3b90f0158297508bdce1
        paragliding-launch/00019.jpg: f8669fa02c5b1a1dd3e8a5f8bb95f723dd987bc273cf58ae405ee1347316080e
      DAVIS_train/paragliding-launch_1:
        paragliding-launch/00061.jpg: 5214e5ad886f5c689909d0da785042bb65ffdb3e1d226c713bd6926946fcac10
        paragliding-launch/00062.jpg: 4932d15fc2ce4178089dc7bec535ebcad2feda2e07e973b6e8d17a1a9e3e59de
        paragliding-launch/00063.jpg: 4286db42dadeb9d7b0be74d73162028b848fbe339021b999dc526bb72a376f82
        paragliding-launch/00064.jpg: f8db13561467217f06a5ec531fe3e11f505c3abc721f5f782b38006da1fe954c
        paragliding-launch/00065.jpg: 2b38b8a212a1c4480589614c87d13aaec4e69afb1a4537e7a15afdbec0dc3322
        paragliding-launch/00066.jpg: 61820aeb1af58218ea1a42f125ee8824c4528cf52b33bbde227c62869b5dc7a3
        paragliding-launch/00067.jpg: 8b8ccd82552ca5cb79cc1d3d9be696ab527338d48291012771bf6822b0248f64
      DAVIS_train/parkour_0:
        parkour/00017.jpg: 0641461c98615b76f55caa2188c620cd13a205a9cff9360a98a8f4f05cddbce0
        parkour/00018.jpg: 25ca5dd9f61019071a657bf492cdbb07511c04fc65817f97246db26c0c2ce230
        parkour/00019.jpg: 1a6004747bfccf766a8db99e92d68bb1ac5bdd49163a5d28630cedcb216dd393
        parkour/00020.jpg: b42d8c9553b1edbed919c8e825385ccb287892f39d9a6da8f564b48a00d94cc1
        parkour/00021.jpg: d2f34995ae3e557dd666e01126704651e2f5dc90c1cba3e64b147aec1c37ba17
        parkour/00022.jpg: 93a9cce1943b93833aedfa7259e61f36412d7003392306e3e3f913fbfbbf9a1d
        parkour/00023.jpg: 352f975e1fb8a5ba813185345fbd1cd4c0a9457a49a85aadc88c1897b8602034
      DAVIS_train/parkour_1:
        parkour/00077.jpg: 8b9c5b536bafaf883e1a63e85bdc7b99295466d665676e0f146cbc0ad450d400
        parkour/00078.jpg: c7c6b6716efa2517ef89cd964e0d9e0accafa24c11fc7cc6941d9fd37c3ef016
        parkour/00079.jpg: 7a9ac10ad20d2cc6ac09be4bd1334575f68abd9e8f6b55032231d479c59f7706
        parkour/00080.jpg: 46cac8435b4e1a07e93a2ca482c3730ec35eb529e1c98982f7ac6c13fc24d1f2
        parkour/00081.jpg: df775155559c34472ff4bef64a0e6c08cb73aa04760675e96c118aa047db1243
        parkour/00082.jpg: ebb501d98f903324c6b5384e2336bba3d12ded7ab57d62ef07fa6b7865832623
        parkour/00083.jpg: ca3bcf7aec23ddc046e604064fd5a2e05fb6085598c5fdd80d9c8cdad481c856
      DAVIS_train/scooter-black_0:
        scooter-black/00005.jpg: 8019c90e328734a64b944e50cd4630b1108fbf5ec6a96dbc3ae5615785fe60d0
        scooter-black/00006.jpg: 990886160e8ca5be400947b2da5ff3202b0087d7d87960c767455f53f756c093
        scooter-black/00007.jpg: 051fd77986876abe3bef90841d1e26f716e42a84b3bac1316752cf2cfa166547
        scooter-black/00008.jpg: 5a6aef64c3cf37d044757540ce80ca90106aefc894ab4400f708e3c6d5d789e1
        scooter-black/00009.jpg: be68aaa3687e1a94df618a68ec8ba7a01947bdea673e290ffab9a5896d368641
        scooter-black/00010.jpg: 1de695759b3330917499c5451b230e29bac27e2cb33e832ec9c4adf2e97d592d
        scooter-black/00011.jpg: 5924c5f8b594d18841a9d1c75335d6f6b3bd07b5eaf8787db3ca8a0b9b61981f
      DAVIS_train/scooter-black_1:
        scooter-black/00031.jpg: e8d3af39ed013774026e3ca0edeee8b78a84030d50842a27496a5827c36619d0
        scooter-black/00032.jpg: 8a45dde873a00691283eeb9b619f5cac47b250583177be8cd964057e070cc38b
        scooter-black/00033.jpg: f8905820b0e249b8f498a7491197d71c53000ad54ae3a8f87c378a25486265f2
        scooter-black/00034.jpg: e4655322dc494444fe9eb9aa81c4a461c11777ab2004c5694f81cc1391f5ac58
        scooter-black/00035.jpg: aab6f01bd297a72e619467bb4c31dbfd10f56eb6d2d67a3659e6cdeb28ab7e93
        scooter-black/00036.jpg: 394aea2916c667e3c1294a0ceaf10c02bf1c98656310792428d3475d7c1f3167
        scooter-black/00037.jpg: 2d117b43fd5b2f7ed10960989ed25edb0bab64e9b78f85e31c1acd9fe41427fc
      DAVIS_train/soapbox_0:
        soapbox/00016.jpg: 40de864eb038debc517eb561b60fef3c4ecdaba4d548e324eac753c1b268b597
        soapbox/00017.jpg: 07dfd9ca6de8cfeae78bcf23183d267055cc56fa71def41d0355ee346099cda6
        soapbox/00018.jpg: c7e1c35ebf1c0957c4b7c40128b5b18ba70e272018602dd2d8653c4cb21bfdc0
        soapbox/00019.jpg: fa07f91972a12a27e7b1b2fa0ab71363408a4a45b8321ced6b81c167e0535be8
        soapbox/00020.jpg: 33066210eb7c101fe1f0e49d08e2ad7c6050c17bac89d660e6dcb0880b617066
        soapbox/00021.jpg: 4aea54f00d1a9162b732d3731171683299cb624b31654853e201c02740895934
        soapbox/00022.jpg: 1b57257fc27fa64c5b22f824ac8b391a2d64ad5ab5a0a07e79752944a7c02c2e
      DAVIS_train/soapbox_1:
        soapbox/00076.jpg: 6505e28d6ca413542997a93e5f825ddacfe0f58903044331157511aca9e0b8bc
        soapbox/00077.jpg: 89ce55b63edcc3feed53b83acdc4fd112349bf0ae2eeaf0ae528891df9cc59d6
        soapbox/00078.jpg: 347454aaa6a220db18300108797327478757bb10072560c6237f27e1ebf11e75
        soapbox/00079.jpg: 51d63a9b770ed3f524930ac47255894c0f4f9443a4b565af649d71b534beaf94
        soapbox/00080.jpg: 3fae60a34dcdd4127fd3259ea701c5869754c801bc287703ddb95d247b301c8d
        soapbox/00081.jpg: cae79b941a084b8ea7392b254be1906735406fc51249f6792e507a001e6879f3
        soapbox/00082.jpg: 8fd8876f066f980d8cae331a5d51923826a8b3c08aca75b5c060dedcd49eb160
  vid4:
    folder: yhjo09/VSR-DUF/f6b3c92b4fb746e9072953df4876168b1a83e449/inputs/G
    license: not stated; used only for testing
    credit: Liu and Sun (2011), as redistributed by Jo et al. (2018)
    files:
      Vid4/calendar:
        calendar/Frame 016.png: 5659220ab50fa5f472579a073f43a0d570604a4ac0026d6b2cf5a84b13869333
        calendar/Frame 017.png: dae014d95470e8fc1250bfdd7324a8d0e068aa2369fe1be7fd8cc942df4bf0e0
        calendar/Frame 018.png: a22f58c58349670905bfa681e7a0f070f11717f9c68c2fe51c87f1077181c5d7
        calendar/Frame 019.png: 84db245bcf34a1d70dfb47f5ae009a6679a1e07b399366ab8594d0871bcf335c
        calendar/Frame 020.png: 7116aa2b42856cb931a8f71be0616eda2f287e7c87dc468310c86c848831a122
        calendar/Frame 021.png: 38a10b4c852c7de39a61272b3c32c11e4f3efb57e8dd1e739183cea44772afae
        calendar/Frame 022.png: 91869b466eed017837cb796454f84225ef8a02d61708ec3c24c8c73e06eb2dc1
        calendar/Frame 023.png: 092dc19c037d27ddf7c6afe8cf935089ef58fcfd49deb9cb0c65ac0eeb46e2bf
        calendar/Frame 024.png: 4f9d9c2680e4143bcd54cbb6d1aa6c76833c8715c3a916968a45ad66862853cf
        calendar/Frame 025.png: 0de1f163c138baac20e3da5db55fd874051604d253dccd692e5e5f4b8e444c46
        calendar/Frame 026.png: d5bfa9368527b07df99aabd9738036e440f4c7fe697df52153207b6349014298
      Vid4/city:
        city/Frame 013.png: bc854fbfa8d7b76a43dc950fb527b1fc706d03a31ea218a4855655af4bfc3bc2
        city/Frame 014.png: 25c08dddb0acfa812344a0cc6c5ec444f4959a1aeacd4818fedd2b7ea156347f
        city/Frame 015.png: c1a170d586d5ff1c89e67e9f2d0562ffca02fee2812bb99d05b385fdbfe1e8e9
        city/Frame 016.png: 3be14cca6ba8d06c258881d35ae8d44fcf6199ff2e5a1efd8b1943f1744a2fc7
        city/Frame 017.png: e4ab17c4d3287a3ae364cbb0130d454570869551533b08db43dc9dc53a7f6f0b
        city/Frame 018.png: 585c557e1fa7a707284ba0a9001ad0ac3610ae4a50d0deea66e9a44b04a24e73
        city/Frame 019.png: 29bf0a21911479b46816b7f9d6ed2cb0ba4c2639fa19523e3e9aea53a8a2f132
        city/Frame 020.png: 7c5fe2eaabea2b841463a8fc22ea29d6877029d5f6e12e5d80825079fe80a939
        city/Frame 021.png: 9cabe4e176bf6d8489df5b0699ae133347597316ba39147229aded5802ff6070
        city/Frame 022.png: 03e2131cb6aeea8ae90e6a77071219f4225cf19ddb1c3fd842afb2828d1ff56f
        city/Frame 023.png: 3f9e5f2202167e8fd10dbb2452f25bd48a3f980fb318f79b1b14974c990ee667
      Vid4/foliage:
        foliage/Frame 20.png: 834357eb31c30e373f74d7acf8e07a7e0f1b69c401e9c2632122855bfc400b40
        foliage/Frame 21.png: c3cb894bc2ce872643e0ccd35f83573df39d7ec7643c6d5a548ee4b75168f761
        foliage/Frame 22.png: 2393c3d3aa83a1e71cba2965f59dbfe0691beebb194a580d3afa510588ed8f37
        foliage/Frame 23.png: 382739897f217da749796ec8f5a1272fb5776fc17891c73401bbb8b030795fe9
        foliage/Frame 24.png: 34d1cb2335bd35d46650ac94ac7c94c3b141472252e9ab83d0bb9a168ccfd686
        foliage/Frame 25.png: a1b13f9ceddbd32911188106ecb14a4fe687a9007b8233fbab7eac11be992f0c
        foliage/Frame 26.png: 71da607a9bdc1bc490711cfaa262e400d33271002297eef5bc917aa7121980a8
        foliage/Frame 27.png: daea5947aa150a430da3793980171c0079bc7d6ecbb4817bfd60ab33b5cb3ba7
        foliage/Frame 28.png: c12551d2bb7fda17efa61e9f8e0c2de1b47c6836d4022caddc844df424cb6fac
        foliage/Frame 29.png: abc32cecf0ced60c72574813fca69ed59c0dc9ca65714c730bcc190e956549ea
        foliage/Frame 30.png: c6f791849bb109f25fd86a2c44da0e67164e435db6de30933e65e18c11babc96
      Vid4/walk:
        walk/Frame 19.png: 2b5eb6b7a3eb558e9fa515f99a3a8077b8f94a74059ed21090f075298b47cba1
        walk/Frame 20.png: a8613dcf607867a55d714bdbf68d25f6ac2fafc9910f724f13b3d749acead184
        walk/Frame 21.png: a2641f35f2e697b1450fb253ec0cb08d259495e989de6d7a040d54f4e47b0865
        walk/Frame 22.png: 296f9ac17f6cf75f31065c2fa2e5ea81c2a1e9e057b5e08d9aaffefb0db49c6d
        walk/Frame 23.png: 05dbf842148222eee6fa024adff76e1f140a75adcd3dcb870c7e93a2c273ccb9
        walk/Frame 24.png: f09d92b2a128d37a4e2db6a7d16098582a1d307908d8cedc99122e1e68703a4e
        walk/Frame 25.png: 3f0393c28cbd5f93131f04460a5be92102edd99ddd33e14f989e8d08b7679b19
        walk/Frame 26.png: 2066801bd7421f42f704c2fd485ded92e93ebb6be5593330b2f9e7e900a0e3a5
        walk/Frame 27.png: 4e8048e3f6a56169f491e9b5dcde2aaadf095fd659d26e39e3b194593cf6da54
        walk/Frame 28.png: 135565c17c2e2a925a325f86d5d67705e78c75d413528542b91c10be69bcf079
        walk/Frame 29.png: 5a4995423adc61126691a6d40d2165b52c377c13372b5cad33b255a95f0ffef4
  reds:
    folder: GuoShi28/2StageAlign/f39218a0be26f1de9e75021acef6c4ab3bdf8b06/datasets/REDS4
    license: CC BY 4.0
    credit: REDS (Nah et al., 2019), from a third party's copy
    files:
      REDS/000:
        GT/000/00000000.png: 29b5074ef2981917d5097ca6bcef4b2942b375b0095eccbd6bac54167a020e6f
        GT/000/00000001.png: 63084b63f4be2681cd0bbba39086d6e264b67550156079b35571e9d03d2dabd1
        GT/000/00000002.png: bc7be817c8763c74a8ef945fa5e4ade6c686230345df4cba95bc6028821bb541
        GT/000/00000003.png: 1ae052ee4ae6da282473115ba45133773f0bbcb0caabd8afe988c776aee4e4bd
        GT/000/00000004.png: 331c29bd07f5b17a8453a5ac39e982d7a95431168493fa0cec7e52201aaab3e8
        GT/000/00000005.png: 152290060cd6037c654fdd4062dfd53fdf94d542fa3356162ee741d349a3eb5a
      REDS/020:
        GT_small/020/00000024.png: 5b88ffefa7c6d29cc0c646a99372e3bb03437dc63549bfdef2ae4917055ee198
        GT_small/020/00000025.png: 8e4a28e680126e80487b8c940d36c153075338d79706d751cd83041d63ee619c
        GT_small/020/00000026.png: aa0cabe63bc11b0b58b1a2a6135c38f299fda82845dc6cceae613507da4fd1b8
        GT_small/020/00000027.png: ad6d92e123f7c394e4091894b66d29841ffebc71577614a26cbfbe99e9055059
        GT_small/020/00000028.png: e63f53959788551b09cd5ee2f4e5d7fd369f5de28ca841ad5a38f62e8375ea0d
        GT_small/020/00000029.png: 1d23ef153e862b6fca453de50a3286d1e09af68b69f6f466d9ab515c4c83f2d8
        GT_small/020/00000030.png: ac3a157d27ffdf518c6778b1ce6c98511b2755ce36871969681f7f9ca1e10ed6
        GT_small/020/00000031.png: d73a3566b8e68ebd927a33189710efcb2faf2bc6b96da5523f9d1e4a37a7e9db
        GT_small/020/00000032.png: d31e408b2d8491b5c5dfbe377d24b7483c7309e8ad061f888af8850e9a050d16
  gopro:
    folder: jeffreywolberg/deblurring_dataset_generator/4e5734bc8415376869a503f29950fe5f4533d87d/data/level3/saved_images
    license: CC BY 4.0
    credit: the test split of GoPro (Nah et al., 2017), averaged over eight frames by a third party
    files:
      GoPro:
        GOPR0384_11_00_st_frame-203_n_avg-8_gt.png: 4766f27017bfe0d1cedfd3ef6a34a43342a6538119d7e7307daa69f8a86c0e96
        GOPR0384_11_00_st_frame-386_n_avg-8_gt.png: 427cd700f63a39c744d1cc198d527552bd9eb3d0048a7dc8b27ff352eab2a021
        GOPR0410_11_00_st_frame-1193_n_avg-8_gt.png: 62305318ac69008be4dc911750c4d36f38ae0241bdc16422c14239ef29a4d470
        GOPR0410_11_00_st_frame-151_n_avg-8_gt.png: ecd2c9b377973722a20dc525627a6c201c604b6bb402fe7cb40a611681f2e214
        GOPR0410_11_00_st_frame-326_n_avg-8_gt.png: c2436f39c96c917d938a4b9117e7500f3d5b5f82da2797831b5376dd01047ec9
        GOPR0410_11_00_st_frame-448_n_avg-8_gt.png: 93f398f8c8359772f228b09d8cce706b5fdbdf67d97bed29fc7562812f5f660f
        GOPR0410_11_00_st_frame-472_n_avg-8_gt.png: 8c5bedee57be2397d474b9823d403c2200608e770723a17b1e28b770d5d72267
      GoPro_blurred:
        GOPR0384_11_00_st_frame-203_n_avg-8.png: 2d89cbd2b776f92a837b2520835a613af5a8b5c8b3efc0ae964b9d009039cf46
        GOPR0384_11_00_st_frame-386_n_avg-8.png: e6aedd8b6760e179b55c7d2df902f8de2defb223a22656a3a058163fbf730705
        GOPR0410_11_00_st_frame-1193_n_avg-8.png: 63dc6c6ef23450ed9a59b9ea47b23c7c6b196155b0de6c05b2b06f8a86ca5d1f
        GOPR0410_11_00_st_frame-151_n_avg-8.png: ab69427fe34c4db2b26a98281d6908ad912e09fb55378892ec74706d6c703a30
        GOPR0410_11_00_st_frame-326_n_avg-8.png: 7c66043facc26f50905838a6b28c0e77728941818f1e691155654940e898eeca
        GOPR0410_11_00_st_frame-448_n_avg-8.png: eda1321cc533a52af24c2b9f68884721d846af860f4c36a757dce35679bb4db8
        GOPR0410_11_00_st_frame-472_n_avg-8.png: 9a77426b433c913f9887b6de18498725e656747f61cb69d136055b731ab5a3ab
weights:
  dmphn:
    folder: HongguangZhang/DMPHN-cvpr19-master/9fff261daca8beb0cbaaa0b64df4239b5a05dd17/checkpoints/DMPHN_1_2_4
    license: not stated
    credit: Zhang et al. (2019)
    files:
      weights:
        decoder_lv1.pkl: 923fe68db2a9fb97c45082984e4371768f8d7d27824febcdd95615c3841e9824
        decoder_lv2.pkl: d324a23f676c624f68ed20cad13d5bca5fa3281922ab20383c4c4713138233d2
        decoder_lv3.pkl: 652c12753b2eb15523cfdb0f1f280d0dd258aceb3464d9da637d2b6b5b1aa5bb
        encoder_lv1.pkl: 64b21c627f67382b20d472689a4766c6426d1f3b11763e73cde0cd13270064e1
        encoder_lv2.pkl: 816cdef4165ef81438da0c2226491b1a820ebbc1a3c3d175f56338111da7546d
        encoder_lv3.pkl: 898f79b659fd4a4ea1b098d186d42345e6d5fd12ad1ea22eb785c3484f93aab2
